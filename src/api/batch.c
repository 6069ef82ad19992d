/* See load.h. TCP Vegas (Brakmo, O'Malley, Peterson, 1994) tells a queue from a distance so. */
#include "api/batch.h"

#include "util/arith.h"

enum {
    PERIOD_MS = 10000,
    MOST_MS = 10, /* what takes longer is far, or waits for a primary that is in trouble */
    SMOOTH = 8
};

static int64_t least_of_late(const struct redlock__load *load)
{
    return redlock__min(load->least_ns, load->least_before_ns);
}

void redlock__load_took(struct redlock__load *load, int64_t took_ns, int64_t now_ns)
{
    int64_t least_ns;

    if (took_ns >= redlock__ms_to_ns(MOST_MS))
        return;
    if (load->usual_ns == 0) {
        load->usual_ns = load->least_ns = load->least_before_ns = took_ns;
        load->since_ns = now_ns;
    }
    if (now_ns - load->since_ns >= redlock__ms_to_ns(PERIOD_MS)) {
        load->least_before_ns = load->least_ns;
        load->least_ns = took_ns;
        load->since_ns = now_ns;
    }
    load->least_ns = redlock__min(load->least_ns, took_ns);
    load->usual_ns += (took_ns - load->usual_ns) / SMOOTH;
    least_ns = least_of_late(load);
    load->delay_ns = load->usual_ns - least_ns;
    if (load->delay_ns < least_ns / 2)
        load->delay_ns = 0;
}

void redlock__load_doubt(struct redlock__load *load)
{
    load->usual_ns = least_of_late(load);
    load->delay_ns = 0;
}
