redlock(1)

# NAME

redlock - distributed locks on independent Redis or Valkey nodes

# SYNOPSIS

*redlock run* [_option_...] _key_ [--] _command_ [_argument_...]++
*redlock run* [_option_...] _key_ *-c* _script_++
*redlock acquire* [_option_...] _key_++
*redlock extend* [_option_...] _key_ _ticket_++
*redlock release* [_option_...] _key_ _ticket_++
*redlock release* [_option_...] *--force* _key_ [_value_]++
*redlock show* [_option_...] [_key_]++
*redlock list* [_option_...] [_pattern_]++
*redlock doctor* [_option_...]++
*redlock wait-ready* [_option_...]++
*redlock init* [_option_...] *--max-ttl* _duration_

# DESCRIPTION

A client holds a lock when a majority of the nodes store its key. The lock expires after its time to
live (TTL) unless it is renewed. A lock alone cannot stop a delayed write; see *FENCING*.

*run*
	Acquire the lock, renew it while _command_ runs, and release it when the command and its
	descendants have exited. If the lock cannot be kept, terminate them.

*acquire*
	Acquire the lock and print its ticket. The lock is not renewed. Only one process may use the
	ticket at a time.

*extend*
	Reset the TTL and print a ticket that replaces the old one. An expired lock cannot be extended. A
	shorter TTL does not free the lock earlier. The nodes must permit scripts.

*release*
	Release the lock if _ticket_ still owns it. The value in *REDLOCK_OWNER* also works here, and
	ignores *--min-hold*.

*release --force*
	Read the current owner's value, and delete the key on every node that still has it. A quorum
	must confirm. The owner may keep running until its deadline, so stop it first. Fencing state is
	kept. A key that libredlock did not write is deleted only if you pass its exact _value_.

*show*
	Print the owner and remaining time of the lock. With *-v* or without _key_, print the
	eligibility, fencing state and clock of each node. With *--limit*, print each permit of the
	semaphore _key_, and exit with 0 if any of them is held.

*list*
	Print the key, owner, nodes and remaining time of each libredlock lock that matches the glob
	_pattern_. A quorum must be reachable. The command uses SCAN and reads the start of every
	matching string, so pass a pattern if the server is also a cache.

*doctor*
	Check each node's settings, permissions, latency and clock with temporary locks, and suggest
	fixes. Warnings do not change the exit status. In strict mode it also reports the fencing state.
	It never starts a quarantine or changes that state.

*init*
	Start fencing and wait until every node can vote; see *STRICT MODE*.

*wait-ready*
	Wait until the next node may be restarted; see *MAINTENANCE*.

# OPTIONS

Options may precede or follow _key_ and cannot be abbreviated. Put *--* before a key that begins with
a hyphen. A _duration_ is a number with the unit ms, s, m or h, such as 500ms, 1.5s or 1m30s.

## Locking (run and acquire)

*--ttl* _duration_
	Lifetime of the lock without renewal (default: 10s, or *--max-ttl* if shorter). *run* renews
	after a third of it. For *extend*, the default is the TTL in the ticket, limited to
	*--max-ttl*.

*-w*, *--wait*, *--timeout* _duration_
	Maximum wait for the lock. A plain number means seconds. The default is *forever* for *run* and
	0 for *acquire*. The wait continues through an outage. A nonzero wait includes the time to connect.

*-n*, *--nonblock*
	Do not wait for another owner. A vote that simultaneous clients have split is retried up to five
	times. If too few nodes can vote because some may have lost their data, *run* still waits once
	for them (see *STRICT MODE*). Use *-w 0* to fail instead.

*-E*, *--conflict-exit-code* _number_
	Exit status if the lock is held (default: 75). With 0, a held lock is skipped silently. An outage
	still prints its cause and exits with 69.

*--key* _key_
	Use instead of the _key_ operand. Repeat it to lock up to 32 keys, all or none. They are acquired
	in sorted order, and the earliest deadline applies. *acquire* prints one ticket per key in the
	order given, and *extend* and *release* accept the same options followed by those tickets. These
	two continue after a key fails, and exit with the status of the first failure.

*--label* _text_
	Name of the owner, up to 80 printable ASCII characters (default: HOST:PID).

*--min-hold* _duration_
	Keep the key at least this long after the acquire. An earlier release does not wait, but sets the
	key to expire after the remainder, even if the command failed or could not be started. A lock that
	is never released expires with its TTL. In strict mode the limit is the maximum TTL.

*--fence*
	Request a fencing token. *acquire* prints it on the line after each ticket. Requires
	*--max-ttl* and *redlock init*.

*-x*, *--exclusive*
	Ignored, because every lock is exclusive.

## Running a command

*-c*, *--command* _script_
	Run _script_ with $SHELL -c, or with /bin/sh if SHELL is unset.

*--limit* _number_
	Treat _key_ as a semaphore with this many permits, at most 256, and hold whichever is free first.
	Each permit is a lock named _key_:{permit}:_N_, where _N_ counts from 1. If clients disagree, the
	largest limit applies. A fencing token orders only the owners of one permit.

*--grace* _duration_
	If renewal fails, send SIGTERM this long before the deadline (default: TTL / 5, at most TTL / 2).

*--kill-after* _duration_
	If the nodes lose the key, send SIGTERM and delay SIGKILL by this long, but not beyond the lock's
	last deadline (default: 0). The command may then run alongside the next owner.

*--max-hold* _duration_
	Terminate the command so that it holds the lock for at most this long.

## Nodes

Every client must list the same nodes, including any that are down. An unsuitable node, such as a
replica, loses its vote and causes a warning. A node URI is one of:

```
redis://[[user][:password]@]host[:port][/database]
rediss://...            (TLS; the certificate is always verified)
valkey://...            (same as redis://)
valkeys://...           (same as rediss://)
host:port               (same as redis://host:port)
redis[s]+sentinel://[[user][:password]@]host[:port]/SERVICE[/database]
unix:///path[?db=N]
```

Percent-encode special characters and put IPv6 addresses in brackets. Append ?proxy=1 for twemproxy.
Passwords are never printed, but *ps*(1) may briefly show one that is on the command line.

A Sentinel URI takes further Sentinels as ?addr=host:port&addr=host:port, and their credentials as
sentinel\_user= and sentinel\_password=. For Redis Cluster, list one member with a redis:// URI. A
cluster supports only standard mode. With several shards, the keys of one command must share a hash
slot, for example through *--prefix* 'app:{locks}:'.

A Sentinel service or a cluster is one node with one vote. Its replication is asynchronous, so a
failover can admit two owners; see *--replicas*.

*--node* _uri_
	Add a node. Repeat the option, or separate the nodes with commas.

*--nodes-file* _file_
	Read one URI per line. A word that begins with # starts a comment.

*--password-file* _file_
	Use the first line as the password for URIs that have none. A regular file is reread four times a
	second, so the password can be rotated.

*--cacert* _file_
	CA bundle for TLS (default: the system trust store). A server certificate in this file is pinned,
	and needs neither an issuer nor a matching host name.

*--cert* _file_, *--key-file* _file_
	Client certificate and its unencrypted private key.

*--sni* _name_
	TLS server name to send and verify (default: the host in the URI).

*--prefix* _text_
	Prepend _text_ to every key.

*--quorum* _number_
	Nodes that must agree (default: a majority).

*--node-timeout* _duration_, *--connect-timeout* _duration_
	Timeouts for one reply (default: TTL / 20, from 20ms to 500ms) and for connecting (default: 1s).

*--drift-ppm* _number_
	Clock drift allowance in millionths of the TTL (default: 10000). A fixed 2ms is added.

*--replicas* _number_, *--replica-timeout* _duration_
	With a single node, require this many replicas to acknowledge each acquire and extend within the
	timeout (default: 100ms). A failover can still admit two owners unless every replica is required.
	If every replica is required, locking stops while any of the servers is down.

*--max-ttl* _duration_
	Use strict mode and refuse longer TTLs. The value must cover the TTLs of all other clients.

*--allow-eviction*
	In strict mode, accept nodes whose maxmemory-policy may evict locks.

## Output

*--json*
	Print one JSON object per line; see *JSON*.

*--sample* _duration_
	For *doctor*, measure clock rates for this long. At least 10s are needed.

*-q*, *--quiet*
	Print only tickets, listed locks, usage errors, and outages that make a lock operation fail.

*-v*, *--verbose*
	Print details for each node. Repeat the option for debug logging.

*-h*, *--help*, *-V*, *--version*
	Print the options of a command, or the version. *redlock help* _command_ also prints the options.

# SUPERVISION

*run* first extends the lock once. If the nodes refuse, it exits with 69 and does not start the command.

*run* starts the command in its own process group, under a watchdog process named rlk-watchdog. If
renewals stop, the watchdog sends SIGTERM one grace period before the deadline, and SIGKILL
min(100ms, TTL / 10) before it. On Linux these signals reach all descendants, and elsewhere only the
process group.

If the nodes lose the key, another owner may start at once, so the command is killed without a grace
period; see *--kill-after*. In strict mode, restarted nodes are quarantined, so the lock stays
exclusive until its deadline and the command gets its grace period. The command is also killed at once
if *run* or the watchdog dies.

The signals TERM, INT, HUP, QUIT, USR1, USR2, TSTP, CONT and WINCH are forwarded. The command gets the
terminal as it would without *redlock*. Ctrl-Z also stops renewal.

On Linux, the lock is kept until all descendants have exited, however the command ends. *run* prints a
message if they outlive the command by 1s. As with *flock*(1), this includes daemons, such as an ssh
ControlPersist master, but closing descriptors does not help. Start a daemon outside *run*, or through
a service manager.

If *run* has received TERM, INT, HUP or QUIT, or the command dies of a signal, descendants that outlive
the command by the grace period get SIGTERM. If *run* receives one of these signals after the command
has exited, they get SIGTERM at once. The exit status remains that of the command.

An unlimited wait for the lock of an enclosing *run* fails with status 75.

# STRICT MODE

Standard mode, the default, needs no initialization. A client uses strict mode if it has a maximum
TTL. A node that is new or may have lost its data is then quarantined for the maximum TTL plus the
drift allowance plus 1s. The nodes store no settings, so other applications are not affected.

*init* checks the nodes, starts fencing, and waits until every node can vote and issue fencing tokens.
All nodes must be up. The command is safe to repeat.

To raise the maximum TTL, run *init* with it, raise it on every client, and then use longer TTLs. To
lower it, let all longer locks end first.

*--assume-no-locks*
	Skip the first quarantine. Pass it only if no client holds a lock. It has no effect if any node has
	fencing state, but it does if all nodes are empty. Never use it in a script that runs after a crash.

*--recover-fencing*
	Restart fencing after a majority has lost its data. No server clock may have been set back.

# MAINTENANCE

Restart one node at a time, and run *wait-ready* before each restart and after the last. Give it the
clients' nodes, maximum TTL and timeouts. It waits until every node can vote, grants a test lock, and
has its fencing state if any other node has. In strict mode it starts a node's quarantine if no
client has. The user must be allowed to lock redlock-wait-ready-\*; pass *--prefix* if ACL rules limit
its keys.

The nodes must then stay ready, without a restart, while renewing owners restore their keys. This
takes 1.25s plus the connect timeout plus three node timeouts, which is 3.75s by default. Locks that
are imported or not renewed are not restored, so wait until they have ended.

*--timeout* limits the wait (default: *forever*), and the command then exits with 69.

# FENCING

On initialized nodes, *--fence* gives each owner a 64-bit number that is larger than those of all
earlier owners of the key. The resource must compare it and write in one atomic step:

```
UPDATE account SET balance = 7, fence = $REDLOCK_FENCE
    WHERE id = 1 AND fence <= $REDLOCK_FENCE
```

# EXIT STATUS

*run* exits with the command's status, or with 128 plus the number of the signal that ended it.

*0*
	Success. For *show*, the lock is held or, without a key, a quorum can vote.

*1*
	*show* found no owner, or *doctor* found errors that do not prevent locking.

*64*
	The arguments are invalid.

*69*
	Too few nodes replied or can vote.

*70*
	A resource ran out, the watchdog failed, or standard output could not be written.

*73*
	The lock expired, was lost or does not exist. For *run*, this replaces the command's status.

*75*
	Another client holds the lock.

*78*
	Authentication failed, the nodes are misconfigured, or the key holds data that is not a lock.

*126*, *127*
	The command is not executable, or was not found.

# JSON

*run* writes events to standard error. The other commands write one object to standard output, or one
per key, with the fields command, status and nodes. Times that end in \_ns use the clock named by the
field clock. A key that is not UTF-8 is also given as key_hex. The owner is abbreviated.

*acquire*, *extend*, *release*
	key, text and result, which is ok, busy, no_quorum, quarantined, auth, expired, lost, cancelled,
	misconfigured, invalid or error. A granted lock adds ticket, fence, ttl_ms (for *extend*, only
	with *--ttl*), validity_ms, deadline_ns and clock. A known owner adds owner, label and remaining_ms.

*show* _key_, and each element of locks in *list*
	key, state (held, free or unknown), votes, owner, label and remaining_ms (-1 without a TTL).
	A lock that stays only for its *--min-hold* adds released.

*show*, *doctor*
	mode, max_ttl_ms, voters and quorum. *doctor* adds findings, each with
	level, a stable id, address, text and advice. In nodes, fencing is ready, missing, foreign or
	unknown, and a negative bound, age or latency means that there is no measurement. *doctor* also
	gives each node's primary, and its topology: standalone, sentinel, cluster or sharded.

*init*
	result, text and max_ttl_ms.

*wait-ready*
	result (ok, timed_out, cancelled or auth), text, mode and max_ttl_ms. Each node has the fields of
	*show*, and ready.

*run*
	key and event, which is quarantined, waiting, failed, acquired, started, no_exec, renewed,
	shortened, renewal_failing, margin, lost, stopped, lingering, terminating, killed, exited, released or
	orphaned. If standard error is full, lines are discarded and counted in the field dropped.
	The event acquired has the votes of the extend that precedes the command; see *SUPERVISION*.
	The event lost has the cause in text.
	The events acquired, failed and released have wait_ms, the time spent waiting for the lock.
	The event released also has hold_ms, the time from the acquire to the release.
	With *--limit*, key is the name of the semaphore, and the event acquired has permit.

# ENVIRONMENT

*REDLOCK_NODES*, *REDLOCK_PASSWORD*, *REDLOCK_MAX_TTL*
	The default node list (separated by spaces or commas), password and maximum TTL. The command of
	*run* inherits them.

*REDLOCK_KEY*, *REDLOCK_OWNER*, *REDLOCK_FENCE*
	Set by *run* to the first key, its value and its fencing token. The second key has
	*REDLOCK_KEY_2*, and so on.

*REDLOCK_PERMIT*
	Set by *run --limit* to the number of the permit. *REDLOCK_KEY* is then the permit's key.

*REDLOCK_OUTER*
	Set by *run* to identify all enclosing locks, for deadlock detection.

*LISTEN_PID*
	If it names *run*, it is changed to name the command, so socket activation works.

# EXAMPLES

Run a cron job on one of several hosts whose clocks differ by less than 30 seconds:

```
export REDLOCK_NODES="redis://redis-a redis://redis-b redis://redis-c"
redlock run -n -E 0 --min-hold 30s cleanup -- ./cleanup.sh
```

Extend a lock between the steps of a script:

```
ticket=$(redlock acquire --ttl 30s deploy) || exit
step_one
ticket=$(redlock extend deploy "$ticket") || exit
step_two
redlock release deploy "$ticket"
```

# CAVEATS

A status of the command cannot be distinguished from the same status of *redlock*.

An overloaded or suspended machine runs the watchdog late, so the command may outlive the deadline.
Set *--grace* to the command's shutdown time plus the longest stall you expect, and use *--fence* if a
late write would cause damage.

If *redlock* and its watchdog are killed together, as by pkill -f redlock, descendants of the command
survive. So do processes that the watchdog may not signal, for example under *sudo*(8).

# SEE ALSO

*flock*(1), *redlock_acquire*(3). docs/operations.md covers access control, deployment and
troubleshooting.
