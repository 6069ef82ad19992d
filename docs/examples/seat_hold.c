/*
 * A 10-minute seat hold that one process takes and a second process confirms.
 *
 * The hold keeps other customers away during checkout. A Redis failover can lose it, so the unique
 * constraint in seat_hold.sql decides the sale. PGHOST, PGDATABASE and PGUSER select the database.
 */
#include <libpq-fe.h>
#include <redlock.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HOLD_MS (10 * 60 * 1000)
#define UNIQUE_VIOLATION "23505" /* SQLSTATE */

/* Print the reason for a failure and return false. */
static bool fail(const char *seat, const char *reason)
{
    fprintf(stderr, "seat %s: %s\n", seat, reason);
    return false;
}

static bool check_unsold(PGconn *db, const char *seat)
{
    PGresult *result =
        PQexecParams(db, "SELECT 1 FROM sales WHERE seat = $1", 1, NULL, &seat, NULL, NULL, 0);
    bool ok = true;

    if (PQresultStatus(result) != PGRES_TUPLES_OK)
        ok = fail(seat, PQerrorMessage(db));
    else if (PQntuples(result) > 0)
        ok = fail(seat, "already sold");
    PQclear(result);
    return ok;
}

static bool record_sale(PGconn *db, const char *seat, const char *customer)
{
    const char *values[] = {seat, customer};
    PGresult *result =
        PQexecParams(db, "INSERT INTO sales VALUES ($1, $2)", 2, NULL, values, NULL, NULL, 0);
    const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
    bool ok = true;

    if (PQresultStatus(result) == PGRES_COMMAND_OK)
        printf("seat %s: sold to %s\n", seat, customer); /* Capture the payment only now. */
    else if (state && strcmp(state, UNIQUE_VIOLATION) == 0)
        ok = fail(seat, "already sold");
    else
        ok = fail(seat, PQerrorMessage(db));
    PQclear(result);
    return ok;
}

/* Stand in for a payment provider, which may take minutes to reply. */
static bool authorize_payment(void)
{
    puts("press Enter to pay");
    fflush(stdout);
    return getchar() != EOF;
}

/* Hold a seat and print the ticket, which a shop would keep in the customer's server-side cart. */
static bool hold_seat(redlock_client *client, PGconn *db, const char *seat)
{
    redlock_error error;
    char ticket[REDLOCK_TICKET_LEN];
    redlock_lock *lock;

    if (redlock_acquire(client, seat, HOLD_MS, NULL, &lock, &error) != REDLOCK_OK)
        return fail(seat, error.message);
    if (!check_unsold(db, seat)) {
        redlock_release(lock, NULL);
        return false;
    }
    /* Detaching frees the handle but leaves the key, so the hold outlives this process. */
    if (redlock_detach(lock, ticket, sizeof ticket, &error) != REDLOCK_OK) {
        redlock_release(lock, NULL);
        return fail(seat, error.message);
    }
    puts(ticket);
    return true;
}

static bool confirm_seat(redlock_client *client, PGconn *db, const char *seat, const char *ticket,
                         const char *customer)
{
    redlock_error error;
    redlock_lock *lock;
    bool ok;

    if (redlock_import(client, seat, ticket, NULL, &lock, &error) != REDLOCK_OK)
        return fail(seat, error.message);
    /* The extend proves that the hold still exists, and leaves time for the payment. */
    if (redlock_extend(lock, HOLD_MS, &error) == REDLOCK_OK)
        ok = authorize_payment() && record_sale(db, seat, customer);
    else
        ok = fail(seat, error.message);
    redlock_release(lock, NULL);
    return ok;
}

int main(int argc, char **argv)
{
    bool hold = argc == 3 && strcmp(argv[1], "hold") == 0;
    bool confirm = argc == 5 && strcmp(argv[1], "confirm") == 0;
    const redlock_options options = {
        .prefix = "seat:",
        .connect_timeout_ms = 5000, /* a slow checkout is better than a failed one */
        .node_timeout_ms = 5000,
    };
    redlock_error error;
    redlock_client *client;
    bool ok;

    if (!hold && !confirm) {
        fputs("usage: seat_hold hold SEAT | confirm SEAT TICKET CUSTOMER\n", stderr);
        return EXIT_FAILURE;
    }
    if (redlock_client_new(getenv("REDLOCK_NODES"), &options, &client, &error) != REDLOCK_OK) {
        fprintf(stderr, "REDLOCK_NODES: %s\n", error.message);
        return EXIT_FAILURE;
    }

    PGconn *db = PQconnectdb("");
    if (PQstatus(db) != CONNECTION_OK)
        ok = fail(argv[2], PQerrorMessage(db));
    else if (hold)
        ok = hold_seat(client, db, argv[2]);
    else
        ok = confirm_seat(client, db, argv[2], argv[3], argv[4]);
    PQfinish(db);
    redlock_client_free(client);
    return ok ? EXIT_SUCCESS : EXIT_FAILURE;
}
