redlock-chaos(1)

# NAME

redlock-chaos - test a Redis lock under injected faults

# SYNOPSIS

*redlock-chaos run* [_option_...] _scenario_...++
*redlock-chaos compare* [_option_...] [_fault_|_deployment_...]++
*redlock-chaos list* [*--json*]++
*redlock-chaos show* _name_++
*redlock-chaos check* [*--json*] _history_...++
*redlock-chaos clean*

# DESCRIPTION

*redlock-chaos* starts Redis servers, runs worker processes that compete for
locks, and injects server, network, clock and client faults. It records every
call in a history, checks the history and writes a report.

# COMMANDS

*run* _scenario_...
	Run scenarios. An argument that contains a dot or a slash is a JSON file.
	Any other is a name or category from *list*, *smoke* or *all*. A scenario
	that cannot run with the given options is reported as skipped.

*compare* [_fault_|_deployment_...]
	Apply the same faults to one node, one node with replicas, and three and
	five nodes. Names select rows and columns, and an unknown name lists them.
	*--quick* runs a subset of the faults. The defaults are *--runtime process*,
	*--jobs 6* and *--ttl 3s*, which is also the minimum. With Docker they are
	*--jobs 1* and *--ttl 20s*, so select only a few cells. *--nodes*, *--mode*,
	*--workers*, *--duration*, *--node* and *--client* do not apply.

*list*
	List the built-in scenarios.

*show* _name_
	Print a built-in scenario as a starting point for your own.

*check* _history_...
	Analyze the histories of an earlier run.

*clean*
	Remove the containers and temporary files of runs that were killed. Every
	run also does this when it starts.

# OPTIONS

A _time_ needs a unit, as in 500ms, 5s or 2m.

## Scenario settings

These options override the values in each scenario.

*--nodes* _n_
	Use 1 to 31 nodes.

*--mode* standard|strict
	Select the published algorithm, or the variant that quarantines restarted
	nodes.

*--ttl* _time_
	Set the TTL of the locks.

*--max-ttl* _time_
	Set the maximum TTL of strict mode, which determines the quarantine.

*--node-timeout* _time_
	Set the timeout for each node's reply.

*--workers* _n_
	Run 1 to 64 contending processes.

*--duration* _time_
	Set the length of each timed phase that does not depend on the TTL.

*--quick*
	Limit those phases to two seconds.

## Servers and client

*--runtime* auto|docker|process
	Run the servers in containers or as local processes. The default uses Docker
	if it is running.

*--image* _image_
	Use this Docker image, which must be based on glibc. Implies
	*--runtime docker*.

*--server* _path_
	Use this redis-server or valkey-server. Implies *--runtime process*.

*--node* _uri_
	Use an existing server. Repeat the option for each node. The harness injects
	only network and client faults, changes no configuration, and locks only
	keys that start with "redlock-chaos:". With *--mode strict*, it also writes
	libredlock:marker, and *--max-ttl* must be at least that of the other strict
	clients of the database.

*--cacert* _file_
	Verify rediss:// nodes against this CA bundle instead of the system trust
	store. Client certificates are not supported.

*--client* _command_
	Test another lock client through an adapter. The command is split into words
	as by a shell.

## Other options

*--seed* _n_
	Seed the faults and the workload. The default is random, and is printed.

*--jobs* _n_
	Run up to 16 scenarios at once, each on its own servers.

*--out* _directory_
	Write report.html, report.json and the histories to this new or empty
	directory. The default is redlock-chaos-DATE-TIME.

*--json*
	Print JSON instead of a table.

*--quiet*
	Do not show progress.

*--help*, *--version*
	Print the usage or the version.

# ENVIRONMENT

*REDLOCK_IMAGE*
	The default for *--image*.

*TMPDIR*
	The location of the servers' files. The default is /tmp.

# EXIT STATUS

*0*
	Every scenario that ran passed.

*1*
	Unsafe: an undeclared safety violation was observed.

*2*
	Inconclusive: a fault had no effect, or the harness failed.

*3*
	Another expectation was not met.

*64*
	The command line, a scenario or a history is invalid.

*69*
	The servers are unavailable, or every scenario was skipped.

*70*
	A history or the report could not be written.

*128* + _n_
	Signal _n_ interrupted the run. Finished scenarios are reported.

# EXAMPLES

Run a short selection of scenarios:

	redlock-chaos run smoke --quick

Copy a scenario, and run it with three nodes:

```
redlock-chaos show partition-minority >mine.json
redlock-chaos run mine.json --nodes 3 --ttl 5s
```

# SEE ALSO

*redlock*(1), *redlock-bench*(1)

The guide is docs/harness.md in the source distribution, and docs/scenarios.md
describes the file format.
