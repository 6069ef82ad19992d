redlock-bench(1)

# NAME

redlock-bench - measure libredlock against a baseline

# SYNOPSIS

*redlock-bench* [_option_...] [_workload_...]

# DESCRIPTION

*redlock-bench* starts temporary Redis servers on loopback and runs the named
workloads, or all of them. Each round measures the library and a baseline one
after the other. The output shows the medians over the rounds, and the median,
minimum and maximum of the ratios. *--help* lists the workloads.

A cycle is one acquire and one release. Thresholds for speed apply only with the
default numbers of nodes and workers, and without *--rtt*.

The *waiters* workload reads the servers' command counters with INFO, so it also
counts the commands inside scripts and those of any other client.

# OPTIONS

*--nodes* _n_
	Number of temporary servers (default: 5).

*--node* _uri_
	Use your own server. Repeat the option for each node. The benchmark locks
	only keys that start with "redlock-bench:", but it loads the servers fully.
	TLS is not supported, because the baseline uses raw sockets.

*--rtt* _time_
	Reach every node through a proxy that adds this much to a round trip, half in
	each direction. The baselines use the proxy too, and it counts towards the
	CPU figures.

*--workers* _n_
	Number of threads, or of operations in flight (default: 16, maximum: 128).

*--locks* _n_
	Number of locks that the *renewal* workload holds (default: 10000).

*--ttl* _time_
	TTL of every lock (default: 10s). The *renewal* workload lasts three TTLs.

*--max-ttl* _time_
	Maximum TTL for the *fenced* workload, which uses strict mode (default: the
	TTL). With *--node*, that workload is skipped without this option. Give the
	value that your other strict clients use, and run *redlock init* first.

*--duration* _time_
	Length of one measurement (default: 1s).

*--rounds* _n_
	Rounds per workload (default: 5).

*--json*
	Print one JSON object instead of tables.

*--check*
	Exit with status 1 if a threshold is missed.

*-q*, *--quiet*
	Do not print progress.

# JSON OUTPUT

The object has the fields *version*, *settings*, *complete* (false after an
error or a signal), *skipped* (a reason for each skipped workload) and
*metrics*. Each metric has *workload*, *metric*, *value* and *samples*. A metric
with a baseline adds *baseline*, *ratio*, *ratio_min* and *ratio_max*. A metric
with a threshold adds *at_least* or *at_most*, and *met*.

# EXIT STATUS

0 on success, 1 if *--check* finds a missed threshold, 64 for a usage error, 69
if a measurement fails, and 74 if the output cannot be written. After Ctrl-C,
the finished rounds are printed and the status is 130.

# SEE ALSO

*redlock*(1), *redlock-chaos*(1)
