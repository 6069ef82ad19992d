/*
 * Who works, who sleeps, who is woken: the facade's threads, under one mutex.
 *
 * Who works. The mutex guards the engine, the links and all that is below. It is never held across
 * a poll that waits, or while code of the application runs. Whoever holds it may process: queue,
 * send, read. "Driver" is only the caller who sits in poll. A caller that finds no driver drives
 * until its own verdict, so a lone caller reads its answers itself and no thread is switched on its
 * path. All others sleep, each in a seat of its own, and are signalled when their verdict is there:
 * once the mutex is free, or they would wake up only to wait for it.
 *
 * Who is woken. Three rules, checked by whoever changed something, before it lets the mutex go.
 * redlock__settle_locked(): a driver in poll is woken if its watch misses a link or a deadline, or
 * if its own verdict came through another thread. leave_locked(), where there is no driver: another
 * waiting caller is woken, to drive; that one does the same when it leaves, also if it finds its
 * own verdict there. So whenever the mutex is free, there is a driver, or somebody woken, or nobody
 * waiting. If nobody waits, the background thread is woken, unless its next look is soon enough:
 * by the next deadline, and within STRAGGLER_MS while answers are owed. Connections that are being
 * set up it watches anyway.
 *
 * Who sends. Callers announce themselves before they wait for the mutex, and those woken with
 * their verdict are known to come through it. Whoever sees others coming leaves the sending to
 * them, so that the writes of a crowd go out together; the driver, which polls no longer than
 * DEFER_MS then, bounds the delay. On a busy machine (load.h) also those are waited for who have
 * their answers still to come, since they may ask again: each send and receive that is spared gives
 * the others its time. Requests wait for that no longer than they do anyway for a processor; where
 * nobody came, they don't until the load shows again. So the callers of a crowd fall into step.
 * Who waits for a lock that somebody holds has no answers to come, and isn't waited for.
 * Without a thread, redlock_process() sends, for the same reason; its descriptor is made readable.
 */
#include <stdlib.h>

#include "api/client_state.h"
#include "util/arith.h"

enum {
    STRAGGLER_MS = 10, /* answers owed to nobody who waits are read within this */
    DEFER_MS = 1,      /* what is to be sent waits no longer for more to be sent with it */
    IDLE_MS = 50,      /* links not looked at for this long may have been closed */
    CHECK_MS = 250,    /* so often it is looked whether a driver that waits for long is awake */
    LATE_MS = 20       /* one that is this late may be stopped: by a signal handler, a debugger */
};

/* ---- events ------------------------------------------------------------- */

void redlock__wake_party_locked(redlock_client *client, enum redlock__poller party,
                                int64_t until_ns)
{
    if (redlock__io_stale(client->io, party, until_ns))
        redlock__io_wake(client->io, party);
}

void redlock__signal_locked(redlock_client *client)
{
    while (client->signals > 0)
        redlock__semaphore_post(&client->to_signal[--client->signals]->verdict);
}

static void unlock_and_signal(redlock_client *client)
{
    struct redlock__seat *seats[REDLOCK__SIGNALS];
    uint32_t count = client->signals;

    for (uint32_t i = 0; i < count; i++)
        seats[i] = client->to_signal[i];
    client->signals = 0;
    (void)pthread_mutex_unlock(&client->mutex);
    for (uint32_t i = 0; i < count; i++)
        redlock__semaphore_post(&seats[i]->verdict);
}

void redlock__unlock(redlock_client *client)
{
    if (client->signals > 0)
        unlock_and_signal(client);
    else
        (void)pthread_mutex_unlock(&client->mutex);
}

static void signal_later_locked(redlock_client *client, struct redlock__seat *seat)
{
    if (seat->rung)
        return;
    seat->rung = true;
    if (client->signals == REDLOCK__SIGNALS)
        redlock__signal_locked(client);
    client->to_signal[client->signals++] = seat;
}

static void note_load_locked(redlock_client *client, const struct redlock__call *call)
{
    if (call->prompt && call->won_round_ns != 0)
        redlock__load_took(&client->load, client->now_ns - call->won_round_ns, client->now_ns);
}

static void wake_call_locked(redlock_client *client, struct redlock__call *call)
{
    if (call->asleep && !call->woken) {
        call->woken = true;
        client->woken++;
        note_load_locked(client, call);
        signal_later_locked(client, call->seat);
    }
    if (call == client->driver)
        redlock__wake_party_locked(client, REDLOCK__DRIVER, INT64_MIN);
}

void redlock__end_start_locked(redlock_lock *lock)
{
    if (lock->started)
        lock->client->started--;
    lock->started = false;
}

/* Copy the result to the waiting call and wake it. Another thread may start a new operation or
 * free the lease before that call resumes. */
static void end_call_locked(redlock_lock *lock)
{
    struct redlock__call *call = lock->call;

    if (call == NULL || lock->lease->op != REDLOCK__OP_NONE)
        return;
    call->over = true;
    call->result = lock->lease->result;
    if (lock->lease->round.verdict == REDLOCK__ROUND_WON)
        call->won_round_ns = lock->lease->round.start_ns;
    lock->call = NULL;
    wake_call_locked(lock->client, call);
}

static void route_event_locked(redlock_lock *lock, redlock_event event)
{
    struct redlock__lock_extras *extras = lock->extras;

    if (event == REDLOCK_EVENT_DONE) {
        end_call_locked(lock);
        if (!lock->started)
            return;
        redlock__end_start_locked(lock);
    }
    if (lock->phase == REDLOCK__HANDLE_RELEASING) {
        redlock__queue_callback_locked(lock);
        return;
    }
    if (event != REDLOCK_EVENT_RENEWED) {
        redlock__push_event(&lock->unread, event);
        if (extras != NULL && extras->signal.fds[0] >= 0)
            redlock__signal_raise(&extras->signal);
    }
    if (extras != NULL && extras->on_event != NULL) {
        redlock__push_event(&extras->to_call, event);
        redlock__queue_callback_locked(lock);
    }
}

static bool call_is_over(redlock_client *client, const struct redlock__call *call)
{
    if (call->lease != NULL)
        return call->detaching ? !redlock__engine_handing_on(call->lease) : call->over;
    if (call->inspection != NULL)
        return call->inspection->started && call->inspection->owed == 0;
    if (call->init != NULL)
        return call->init->done;
    return redlock__engine_poll_ready(client->engine, call->ready_by_ns, client->now_ns) !=
           REDLOCK_PENDING;
}

static void wake_unannounced_locked(redlock_client *client)
{
    for (struct redlock__call *call = client->asleep_head; call != NULL; call = call->next)
        if (call_is_over(client, call))
            wake_call_locked(client, call);
    if (client->driver != NULL && call_is_over(client, client->driver))
        wake_call_locked(client, client->driver);
}

static void take_events_locked(redlock_client *client)
{
    struct redlock__lease *lease;
    redlock_event event;

    while ((event = redlock__engine_pull_event(client->engine, &lease)) != REDLOCK_EVENT_NONE)
        route_event_locked(lease->user, event);
    if (client->unannounced > 0)
        wake_unannounced_locked(client);
    if (client->settings->log != NULL && !client->line_waits)
        client->line_waits =
            redlock__engine_pull_log(client->engine, &client->line_level, client->line);
}

/* On a busy machine: callers have answers to come, and may ask again then. Of those who ask the
 * last one sends; who only passes by may be the next. */
static bool is_joined_locked(const redlock_client *client)
{
    uint32_t rounds = redlock__engine_open_rounds(client->engine);

    if (client->asking)
        return rounds > client->unsent + 1;
    return rounds > 0 &&
           (client->asleep_head != NULL || redlock__io_in_poll(client->io, REDLOCK__DRIVER));
}

/* Somebody is about to come through redlock__settle_locked(): a caller that waits for the mutex;
 * or, where the driver sees to it that it doesn't take long, one that the scheduler has still to
 * run, or that has to get his answers first. */
static bool others_will_send_locked(const redlock_client *client)
{
    if (atomic_load(&client->arriving) > 0)
        return true;
    if (client->woken == 0 && client->load.delay_ns == 0)
        return false;
    if (redlock__io_in_poll(client->io, REDLOCK__DRIVER) && !client->brief)
        return false;
    return client->woken > 0 || is_joined_locked(client);
}

static void leave_unsent_locked(redlock_client *client)
{
    if (!client->left)
        client->left_ns = client->now_ns;
    client->left = true;
}

static void send_locked(redlock_client *client)
{
    redlock__io_flush(client->io);
    client->left = false;
    client->unsent = 0;
}

void redlock__settle_locked(redlock_client *client)
{
    if (redlock__io_has_news(client->io)) {
        if (!client->threaded && !client->processing)
            redlock__io_wake(client->io, REDLOCK__BACKGROUND);
        else if (client->threaded && others_will_send_locked(client))
            leave_unsent_locked(client);
        else if (client->threaded)
            send_locked(client);
    }
    take_events_locked(client);
    if (redlock__io_in_poll(client->io, REDLOCK__DRIVER))
        redlock__wake_party_locked(client, REDLOCK__DRIVER,
                                   redlock__engine_next_deadline(client->engine));
    if (redlock__owes_callback_locked(client)) {
        if (client->threaded)
            (void)pthread_cond_signal(&client->callback_due);
        else if (!client->processing)
            redlock__io_wake(client->io, REDLOCK__BACKGROUND);
    }
}

/* ---- waiting ------------------------------------------------------------ */

/* When somebody has to look at the sockets at the latest if nobody waits for them. */
static int64_t next_look_locked(const redlock_client *client)
{
    int64_t next_ns = redlock__engine_next_deadline(client->engine);
    int64_t soon_ns = redlock__ms_to_ns(STRAGGLER_MS);

    if (redlock__engine_owed(client->engine))
        next_ns = redlock__min(next_ns, client->now_ns + soon_ns);
    return next_ns;
}

static void leave_locked(redlock_client *client)
{
    if (client->driver != NULL)
        return;
    if (client->asleep_head != NULL)
        signal_later_locked(client, client->asleep_head->seat);
    else
        redlock__wake_party_locked(client, REDLOCK__BACKGROUND, next_look_locked(client));
}

/* How long requests may wait for others to be sent with. */
static int64_t patience_ns_locked(const redlock_client *client)
{
    int64_t most_ns = redlock__ms_to_ns(DEFER_MS);

    if (client->woken > 0 || client->load.delay_ns == 0)
        return most_ns;
    return redlock__min(most_ns, client->load.delay_ns);
}

/* Until the call, which isn't over yet, is. */
static void drive_locked(redlock_client *client, struct redlock__call *call)
{
    int64_t sends_ns = REDLOCK__NEVER; /* what others are waited for with is sent then */

    client->driver = call;
    client->drives++;
    client->late = false;
    do {
        int64_t until_ns = redlock__engine_next_deadline(client->engine);

        client->brief = client->woken > 0 || client->load.delay_ns > 0 || client->left;
        if (!client->brief)
            sends_ns = REDLOCK__NEVER;
        else if (sends_ns == REDLOCK__NEVER)
            sends_ns = redlock__add(client->left ? client->left_ns : redlock__clock_ns(),
                                    patience_ns_locked(client));
        until_ns = redlock__min(until_ns, sends_ns);
        redlock__io_watch(client->io, REDLOCK__DRIVER, REDLOCK__WATCH_ALL, until_ns,
                          client->now_ns);
        redlock__unlock(client);
        redlock__io_poll(client->io, REDLOCK__DRIVER);
        (void)pthread_mutex_lock(&client->mutex);
        client->now_ns = redlock__io_read(client->io, REDLOCK__DRIVER);
        client->late = false;
        if (sends_ns != REDLOCK__NEVER && redlock__clock_ns() >= sends_ns) {
            sends_ns = REDLOCK__NEVER;
            redlock__load_doubt(&client->load);
            send_locked(client);
        }
        redlock__settle_locked(client);
    } while (!call_is_over(client, call));
    if (client->asleep_head != NULL) /* one that is alone has nobody to wait for */
        note_load_locked(client, call);
    client->brief = false;
    client->driver = NULL;
}

static struct redlock__seat *take_seat_locked(redlock_client *client)
{
    struct redlock__seat *seat = client->seats;

    if (seat != NULL) {
        client->seats = seat->next;
        return seat;
    }
    seat = calloc(1, sizeof *seat);
    if (seat != NULL)
        redlock__semaphore_init(&seat->verdict);
    return seat;
}

void redlock__free_seats(redlock_client *client)
{
    while (client->seats != NULL) {
        struct redlock__seat *seat = client->seats;

        client->seats = seat->next;
        redlock__semaphore_destroy(&seat->verdict);
        free(seat);
    }
}

static void sleep_locked(redlock_client *client, struct redlock__call *call)
{
    redlock__signal_locked(client);
    call->seat = take_seat_locked(client);
    if (call->seat == NULL) { /* without one it can only look again */
        (void)pthread_mutex_unlock(&client->mutex);
        redlock__poll(NULL, 0, redlock__ms_to_ns(DEFER_MS));
        (void)pthread_mutex_lock(&client->mutex);
        client->now_ns = redlock__clock_ns();
        return;
    }
    call->asleep = true;
    call->next = NULL;
    call->prev = client->asleep_tail;
    *(call->prev != NULL ? &call->prev->next : &client->asleep_head) = call;
    client->asleep_tail = call;
    (void)pthread_mutex_unlock(&client->mutex);
    redlock__semaphore_wait(&call->seat->verdict);
    (void)pthread_mutex_lock(&client->mutex);
    client->now_ns = redlock__clock_ns();
    *(call->prev != NULL ? &call->prev->next : &client->asleep_head) = call->next;
    *(call->next != NULL ? &call->next->prev : &client->asleep_tail) = call->prev;
    call->asleep = false;
    if (call->woken)
        client->woken--;
    call->woken = false;
    call->seat->rung = false;
    call->seat->next = client->seats;
    client->seats = call->seat;
}

void redlock__wait_locked(redlock_client *client, struct redlock__call *call)
{
    client->asking = true;
    redlock__settle_locked(client);
    client->asking = false;
    call->prompt = !client->left;
    client->unsent += client->left;
    while (!call_is_over(client, call)) {
        if (client->driver == NULL) {
            drive_locked(client, call);
            return;
        }
        sleep_locked(client, call);
        redlock__settle_locked(client); /* others may have left the sending to it */
    }
}

/* Takes the mutex for an operation. Returns what redlock__leave() needs. */
int redlock__enter(redlock_client *client)
{
    int cancel_state;

    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    if (client->threaded)
        (void)atomic_fetch_add(&client->arriving, 1);
    (void)pthread_mutex_lock(&client->mutex);
    if (client->threaded)
        (void)atomic_fetch_sub(&client->arriving, 1);
    client->now_ns = redlock__clock_ns();
    if (client->driver == NULL &&
        client->now_ns - redlock__io_looked_ns(client->io) >= redlock__ms_to_ns(IDLE_MS)) {
        redlock__io_look(client->io);
        client->now_ns = redlock__clock_ns();
    }
    return cancel_state;
}

void redlock__leave_settled(redlock_client *client, int cancel_state)
{
    leave_locked(client);
    redlock__unlock(client);
    (void)pthread_setcancelstate(cancel_state, NULL);
}

void redlock__leave(redlock_client *client, int cancel_state)
{
    redlock__settle_locked(client);
    redlock__leave_settled(client, cancel_state);
}

/* ---- the background thread ---------------------------------------------- */

/* A driver that was there at the last look as well is one that waits for long. It looks after
 * everything, as long as it comes in time, and wakes the background thread when it leaves. */
static bool driver_stays_locked(redlock_client *client)
{
    bool stays = client->driver != NULL && client->drives == client->drives_seen;

    client->drives_seen = client->drives;
    return stays && !client->late;
}

/* When the background thread looks next, whatever it watches. */
static int64_t next_turn_locked(redlock_client *client)
{
    if (driver_stays_locked(client) && client->started == 0)
        return redlock__add(client->now_ns, redlock__ms_to_ns(CHECK_MS));
    if (client->late) /* callers leave the reading to it */
        return redlock__add(client->now_ns, redlock__ms_to_ns(STRAGGLER_MS));
    return next_look_locked(client);
}

/* Poll until the next timer, then read replies. Replies wake this thread only while an asynchronous
 * operation is running, because blocking callers read their own. */
static void background_turn_locked(redlock_client *client)
{
    bool all = client->started > 0;

    client->now_ns = redlock__clock_ns();
    redlock__io_watch(client->io, REDLOCK__BACKGROUND,
                      all ? REDLOCK__WATCH_ALL : REDLOCK__WATCH_UNSETTLED, next_turn_locked(client),
                      client->now_ns);
    redlock__unlock(client);
    redlock__io_poll(client->io, REDLOCK__BACKGROUND);
    (void)pthread_mutex_lock(&client->mutex);
    client->late |= client->driver != NULL &&
                    redlock__engine_next_deadline(client->engine) <=
                        redlock__add(redlock__clock_ns(), -redlock__ms_to_ns(LATE_MS));
    client->now_ns = redlock__io_read(client->io, REDLOCK__BACKGROUND);
    /* Read replies even if a driver exists. This thread has just handled the timers that were due,
     * so a stopped driver does not always appear to be late. */
    if (!all)
        redlock__io_look(client->io);
}

void *redlock__run_background(void *argument)
{
    redlock_client *client = argument;

    (void)pthread_mutex_lock(&client->mutex);
    while (!client->stopping) {
        redlock__settle_locked(client);
        background_turn_locked(client);
    }
    redlock__unlock(client);
    return NULL;
}
