/*
 * A program's own hiredis replaces the one that the library links to. This program defines a parser
 * whose structs have the layout of the other major version.
 */
#include <check.h>
#include <hiredis/hiredis.h>
#include <stdlib.h>
#include <string.h>

#include "redlock.h"
#include "support.h"

static char text[] = "OK";

static struct {
    int type;
    long long integer;
#if HIREDIS_MAJOR == 0
    double dval;
#endif
    size_t len;
    char *str;
    size_t elements;
    void *element;
} foreign_reply = {.type = REDIS_REPLY_STATUS, .len = 2, .str = text};

int redisReaderGetReply(redisReader *r, void **reply)
{
    (void)r;
    *reply = &foreign_reply;
    return REDIS_OK;
}

void freeReplyObject(void *reply)
{
    (void)reply;
}

START_TEST(test_incompatible_hiredis_is_named)
{
    redlock_client *client = NULL;
    redlock_error error;

    ck_assert_int_eq(redlock_client_new("unix:///nonexistent", NULL, &client, &error),
                     REDLOCK_ERR_UNSUPPORTED);
    ck_assert_ptr_nonnull(strstr(error.message, "built with hiredis"));
    ck_assert_ptr_null(client);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("second hiredis");

    tcase_add_test(test_add_case(suite, "layout", NULL, NULL), test_incompatible_hiredis_is_named);
    return test_run_suite(suite);
}
