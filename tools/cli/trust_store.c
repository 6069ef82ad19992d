/* Parsing the system CA bundle can take a third of a call's time, so the CLI avoids it. */
#include "cli/trust_store.h"

#ifdef CLI_HAS_OPENSSL

#include <glob.h>
#include <limits.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* Return true if the certificate directory has entries that OpenSSL can look up by hash. */
static bool has_hashed_certificates(void)
{
    const char *directory = getenv(X509_get_default_cert_dir_env());
    char pattern[PATH_MAX];
    glob_t matches = {0};
    bool found;

    snprintf(pattern, sizeof pattern, "%s/*.0",
             directory ? directory : X509_get_default_cert_dir());
    found = glob(pattern, GLOB_NOSORT, NULL, &matches) == 0;
    globfree(&matches);
    return found;
}

/* Return true if the bundle has a TRUSTED CERTIFICATE entry, which can also withdraw trust. */
static bool bundle_has_trust_rules(void)
{
    const char *path = getenv(X509_get_default_cert_file_env());
    FILE *bundle = fopen(path ? path : X509_get_default_cert_file(), "re");
    bool found = false;
    char line[256];

    if (!bundle)
        return false;
    while (!found && fgets(line, sizeof line, bundle))
        found = strstr(line, PEM_STRING_X509_TRUSTED) != NULL;
    fclose(bundle);
    return found;
}

bool trust_store_can_defer_bundle(const struct nodes *nodes)
{
    for (size_t i = 0; i < nodes->count; i++)
        if (strncasecmp(nodes->uris[i], "rediss:", strlen("rediss:")) == 0)
            return has_hashed_certificates() && !bundle_has_trust_rules();
    return false;
}

#else

bool trust_store_can_defer_bundle(const struct nodes *nodes)
{
    (void)nodes;
    return false;
}

#endif
