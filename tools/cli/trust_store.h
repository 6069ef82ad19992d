/* Inspection of the system's TLS trust store. */
#ifndef CLI_TRUST_STORE_H
#define CLI_TRUST_STORE_H

#include "cli/nodes.h"

/* Return true if `nodes` use TLS and the library's defer_ca_bundle option is safe and useful. */
bool trust_store_can_defer_bundle(const struct nodes *nodes);

#endif
