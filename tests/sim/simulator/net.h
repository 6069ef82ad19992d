/*
 * Operations on simulated connections, for fault injection.
 */
#ifndef SIM_NET_H
#define SIM_NET_H

#include "sim.h"

/* The errors of a replica. */
#define SIM_READONLY "-READONLY You can't write against a read only replica.\r\n"
#define SIM_NO_WAIT "-ERR WAIT cannot be used with replica instances.\r\n"
#define SIM_UNBLOCKED                                                                              \
    "-UNBLOCKED force unblock from blocking operation, instance state changed "                    \
    "(master -> replica?)\r\n"

/* Return true if a replica refuses `command`, which may write a lock or its queue. */
static inline bool sim_writes_key(enum sim_command command)
{
    return sim_has_key(command) && command != SIM_GET && command != SIM_PTTL && command != SIM_MGET;
}

/* Execute the commands that the server has received on `conn`. */
void sim_net_serve(struct sim *sim, struct sim_conn *conn);

/* Reply to a blocked BLPOP and execute the commands queued behind it. */
void sim_net_unblock(struct sim *sim, struct sim_conn *conn, const struct sim_reply *reply);

/* Close the server's end. The client reads end-of-file after the link latency. */
void sim_net_end_server_side(struct sim *sim, struct sim_conn *conn);

/* Close the server's end silently and discard its unread requests. */
void sim_net_lose_requests(struct sim_conn *conn);

/* Discard all current and future traffic on `conn`. */
void sim_net_drop_traffic(struct sim_conn *conn);

/* Reset the client's end after the current event. */
void sim_net_reset_soon(struct sim *sim, const struct sim_conn *conn);

/* Resume the delivery of held bytes and of a held connection attempt. */
void sim_net_open(struct sim *sim, struct sim_conn *conn);

/* Free the connections whose ends are both closed. */
void sim_net_reap(struct sim *sim);

#endif
