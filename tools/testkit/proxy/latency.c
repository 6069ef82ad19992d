/* All distributions use inverse transform sampling. */
#include "testkit/proxy/latency.h"

#include <math.h>

#define DELAY_MAX_NS 60e9
#define PARETO_SHAPE 1.5

static double sample_distribution(struct rng *rng, enum distribution distribution, double base,
                                  double spread)
{
    double u = 1 - rng_unit(rng); /* 0 < u <= 1 */

    switch (distribution) {
    case DELAY_CONSTANT:
        return base;
    case DELAY_UNIFORM:
        return base + spread * (2 * u - 1);
    case DELAY_EXPONENTIAL:
        return base - spread * log(u);
    case DELAY_PARETO:
        return base + spread * pow(u, -1 / PARETO_SHAPE);
    }
    return base;
}

int64_t delay_sample(struct rng *rng, struct delay delay)
{
    double ns;

    if (delay.base_ns == 0 && delay.spread_ns == 0)
        return 0;
    ns = sample_distribution(rng, delay.distribution, (double)delay.base_ns,
                             (double)delay.spread_ns);
    if (!(ns > 0))
        return 0;
    return (int64_t)(ns < DELAY_MAX_NS ? ns : DELAY_MAX_NS);
}
