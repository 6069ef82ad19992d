#include "tls_servers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/fs.h"
#include "common/subprocess.h"
#include "servers.h"
#include "testkit/db/db.h"

enum {
    OPENSSL_TIMEOUT_MS = 300000,
    FILES_MAX = 32
};

static char directory[] = "/tmp/redlock-tls-XXXXXX";
static pid_t creator_pid;

static char uris_by_name[SERVERS_MAX][64];
static const char *uris[SERVERS_MAX];

/* ---- certificates ------------------------------------------------------- */

static const char script[] =
    "set -eu; cd $0\n"
    "ec='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'\n"
    "usual=subjectAltName=DNS:localhost,IP:127.0.0.1\n"
    "authority() {\n"
    "    openssl req -x509 $ec -keyout $1.key -out $1.crt -days 30 -subj \"/CN=$1 authority\"\n"
    "}\n"
    "sign() {\n" /* NAME AUTHORITY EXTENSION DAYS... */
    "    name=$1 by=$2\n"
    "    openssl req -new -key $name.key -out $name.csr -subj /CN=$name\n"
    "    echo $3 >$name.ext\n"
    "    shift 3\n"
    "    openssl x509 -req -in $name.csr -CA $by.crt -CAkey $by.key -CAcreateserial \\\n"
    "        -extfile $name.ext -out $name.crt \"$@\"\n"
    "}\n"
    "for name in server client intruder; do\n"
    "    openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256 -out $name.key\n"
    "done\n"
    /* Redis 6 cannot change its certificate and its key in one step, so these share a key. */
    "for name in untrusted other expired own; do cp server.key $name.key; done\n"
    "authority ca\n"
    "authority stranger\n"
    "sign server ca $usual -days 30\n"
    "sign untrusted stranger $usual -days 30\n"
    "sign other ca subjectAltName=DNS:other.example -days 30\n"
    "sign expired ca $usual -days -1 ||\n" /* newer OpenSSL rejects negative days */
    "    sign expired ca $usual -not_before 20200101000000Z -not_after 20200201000000Z\n"
    "openssl req -x509 -key own.key -out own.crt -days 30 -subj /CN=own -addext $usual\n"
    "sign client ca extendedKeyUsage=clientAuth -days 30\n"
    "sign intruder stranger extendedKeyUsage=clientAuth -days 30\n"
    "openssl ec -in client.key -out locked.key -aes128 -passout pass:open-sesame\n"
    "openssl x509 -checkend 0 -in server.crt\n"
    "! openssl x509 -checkend 0 -in expired.crt\n";

static void remove_files(void)
{
    if (creator_pid == getpid()) /* later tests still need the files when a forked test exits */
        (void)fs_remove(directory);
}

void tls_files_make(void)
{
    struct subprocess shell;

    if (mkdtemp(directory) == NULL) {
        fprintf(stderr, "no temporary directory\n");
        exit(EXIT_FAILURE);
    }
    creator_pid = getpid();
    (void)atexit(remove_files);
    if (subprocess_run(&shell, OPENSSL_TIMEOUT_MS,
                       SUBPROCESS_ARGS("sh", "-c", script, directory)) != 0) {
        fprintf(stderr, "cannot create the test certificates: %s\n", shell.errors);
        exit(EXIT_FAILURE);
    }
}

const char *tls_file(const char *name)
{
    static char paths[FILES_MAX][64];
    char path[64];
    int i = 0;

    (void)snprintf(path, sizeof path, "%s/%s", directory, name);
    while (paths[i][0] != '\0' && strcmp(paths[i], path) != 0)
        ck_assert_int_lt(++i, FILES_MAX);
    memcpy(paths[i], path, sizeof path);
    return paths[i];
}

void tls_files_run(const char *commands)
{
    struct subprocess shell;

    ck_assert_msg(subprocess_run(
                      &shell, OPENSSL_TIMEOUT_MS,
                      SUBPROCESS_ARGS("sh", "-ec", "cd $0; eval \"$1\"", directory, commands)) == 0,
                  "%s: %s", commands, shell.errors);
}

/* ---- servers ------------------------------------------------------------ */

void tls_servers_use(int i, const char *certificate, const char *auth_clients)
{
    char crt[64];

    (void)snprintf(crt, sizeof crt, "%s/%s.crt", directory, certificate);
    servers_configure(i, "tls-ca-cert-file", tls_file("ca.crt"));
    servers_configure(i, "tls-cert-file", crt);
    servers_configure(i, "tls-auth-clients", auth_clients);
}

static const struct db *start_servers(int n)
{
    static const char *arguments[] = {
        "--tls-ca-cert-file", NULL, "--tls-cert-file", NULL, "--tls-key-file", NULL, NULL};
    const struct db *db;

    arguments[1] = tls_file("ca.crt");
    arguments[3] = tls_file("server.crt");
    arguments[5] = tls_file("server.key");
    db = servers_start_with_tls(n, arguments);
    for (int i = 0; i < n; i++) {
        uris[i] = db_tls_uri(db, (unsigned)i + 1);
        (void)snprintf(uris_by_name[i], sizeof uris_by_name[i], "valkeys://localhost%s",
                       strrchr(uris[i], ':'));
    }
    return db;
}

void tls_servers_start(int n)
{
    (void)start_servers(n);
}

void tls_servers_start_sentinel(void)
{
    struct db_sentinels group = {.first = 2, .count = 1, .primary = 1, .down_after_ms = 60000};

    ck_assert_int_eq(db_start_sentinels((struct db *)(uintptr_t)start_servers(2), &group), 0);
}

const char *tls_uri(int i)
{
    return uris[i];
}

const char *tls_uri_by_name(int i)
{
    return uris_by_name[i];
}

const char *const *tls_uris(void)
{
    return uris;
}

const char *tls_uri_of(const char *uri)
{
    static char texts[8][80];
    static unsigned next;
    char *text = texts[next++ % 8];

    ck_assert_int_eq(strncmp(uri, "redis:", 6), 0);
    (void)snprintf(text, sizeof texts[0], "rediss:%s", uri + 6);
    return text;
}
