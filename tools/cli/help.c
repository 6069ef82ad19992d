/* The --help text: an overview, one page per command, and the options that commands share. */
#include "cli/help.h"

static const char general_page[] =
    "Usage: redlock COMMAND [OPTION...] [ARG...]\n"
    "Manage distributed locks on independent Redis or Valkey nodes.\n"
    "\n"
    "  redlock run KEY -- CMD [ARG...]  hold a lock while a command runs\n"
    "  redlock acquire KEY              acquire a lock and print its ticket\n"
    "  redlock extend KEY TICKET        reset the TTL of a lock\n"
    "  redlock release KEY TICKET       release a lock\n"
    "  redlock show [KEY]               show the state of a lock or of the nodes\n"
    "  redlock list [PATTERN]           list locks and their owners\n"
    "  redlock doctor                   diagnose the nodes and suggest fixes\n"
    "  redlock wait-ready               wait until the next node may be restarted\n"
    "\n"
    "  redlock help COMMAND             show the options and examples of a command\n"
    "  redlock --version                show the version\n"
    "\n"
    "List all nodes with --node, with --nodes-file or in the environment:\n"
    "  export REDLOCK_NODES=\"redis://redis-a redis://redis-b redis://redis-c\"\n"
    "\n"
    "Exit status (run otherwise returns the status of CMD):\n"
    "   0  success          70  internal error          78  bad config or password\n"
    "  64  usage error      73  lock expired or lost   126  CMD is not executable\n"
    "  69  no quorum        75  lock is busy           127  CMD was not found\n"
    "See redlock(1) for details.\n";

static const char run_page[] =
    "Usage: redlock run [OPTION...] KEY [--] CMD [ARG...]\n"
    "Acquire the lock KEY, renew it while CMD runs, and release it when CMD and its\n"
    "background processes have exited. If the lock cannot be kept, terminate them.\n"
    "\n"
    "  redlock run nightly-report -- ./report.sh\n"
    "  redlock run -n -E 0 --ttl 5m --min-hold 5m --max-hold 50m cron -- ./job\n"
    "  redlock run --ttl 30s --max-hold 1h import -- ./import --all\n"
    "\n"
    "  -w, --wait DUR           maximum time to wait for the lock (default: forever)\n"
    "  -n, --nonblock           fail if the lock is busy, but retry an outage for\n"
    "                           half of --min-hold (3s to 1m), and wait for one\n"
    "                           quarantine\n"
    "  -E, --conflict-exit-code N\n"
    "                           exit status if the lock is busy (default: 75)\n"
    "      --ttl DUR            lifetime of the lock without renewal (default: 10s,\n"
    "                           or --max-ttl if that is shorter)\n"
    "      --min-hold DUR       keep the key at least this long after the acquire,\n"
    "                           even if the lock is released earlier\n"
    "      --key KEY            use instead of KEY; repeat to lock all keys or none\n"
    "      --limit N            let up to N commands with this KEY run at once\n"
    "      --label TEXT         name of this owner (default: HOST:PID)\n"
    "      --fence              pass a fencing token to CMD in REDLOCK_FENCE\n"
    "  -c, --command SCRIPT     run SCRIPT with $SHELL -c instead of CMD\n"
    "      --timeout DUR        same as --wait; both also accept plain seconds\n"
    "  -x, --exclusive          ignored, because every lock is exclusive\n"
    "\n"
    "Terminating CMD:\n"
    "      --grace DUR          send SIGTERM this long before the lock expires\n"
    "                           (default: TTL / 5, or --max-hold / 5 if less)\n"
    "      --kill-after DUR     if the key is lost, send SIGTERM and delay SIGKILL;\n"
    "                           CMD may then overlap the next owner (default: 0)\n"
    "      --max-hold DUR       terminate CMD to limit how long the lock is held;\n"
    "                           SIGTERM comes one grace period before the limit\n"
    "      --service            pass signals only to CMD; however it exits, terminate\n"
    "                           all that it leaves, so that a standby can take over\n";

static const char run_details_page[] =
    "\n"
    "If renewal fails, CMD and its descendants get SIGTERM while the lock is still\n"
    "exclusive, and SIGKILL just before it expires. An overloaded machine can do that\n"
    "late, so set --grace to the shutdown time of CMD plus the longest stall you\n"
    "expect. If the nodes lose the key, another owner may start at once, so CMD gets\n"
    "SIGKILL without a grace period.\n"
    "\n"
    "If CMD succeeds, the lock is kept until its background processes have exited.\n"
    "If it fails, they get SIGTERM after 1s, and SIGKILL after the grace period.\n"
    "Without --service, daemons are left running in both cases, and a SIGTERM to\n"
    "redlock goes once to CMD and its descendants. The lock is kept until they exit.\n"
    "\n"
    "Exit status: that of CMD, 69 no quorum, 73 lock lost, 75 busy, 78 misconfigured.\n";

static const char acquire_page[] =
    "Usage: redlock acquire [OPTION...] KEY\n"
    "Acquire the lock KEY and print the ticket that extend and release need.\n"
    "The lock is not renewed, and expires after its TTL.\n"
    "\n"
    "  ticket=$(redlock acquire --ttl 30s deploy) || exit\n"
    "  redlock release deploy \"$ticket\"\n"
    "\n"
    "  -w, --wait DUR           maximum time to wait for the lock, or 'forever'\n"
    "                           (default: 0, a single attempt)\n"
    "      --timeout DUR        same as --wait; both also accept plain seconds\n"
    "  -x, --exclusive          ignored, because every lock is exclusive\n"
    "  -n, --nonblock           same as --wait 0\n"
    "  -E, --conflict-exit-code N\n"
    "                           exit status if the lock is busy (default: 75)\n"
    "      --ttl DUR            lifetime of the lock (default: 10s,\n"
    "                           or --max-ttl if that is shorter)\n"
    "      --key KEY            use instead of KEY; repeat to lock all keys or none\n"
    "      --label TEXT         name of this owner (default: HOST:PID)\n"
    "      --min-hold DUR       keep the key at least this long after the acquire,\n"
    "                           even if the lock is released earlier\n"
    "      --fence              print a fencing token on a second line\n";

static const char extend_page[] =
    "Usage: redlock extend [OPTION...] KEY TICKET\n"
    "Reset the TTL of a lock and print a ticket that replaces TICKET. An expired\n"
    "lock cannot be extended. A shorter TTL does not free the lock earlier.\n"
    "\n"
    "  ticket=$(redlock extend --ttl 30s deploy \"$ticket\") || exit\n"
    "\n"
    "      --key KEY            use instead of KEY; repeat, with one TICKET per key\n"
    "      --ttl DUR            new TTL, counted from now (default: the ticket's TTL)\n";

static const char release_page[] =
    "Usage: redlock release [OPTION...] KEY TICKET\n"
    "   or: redlock release [OPTION...] --force KEY [VALUE]\n"
    "Release the lock KEY if TICKET still owns it. The value that run passes to its\n"
    "command as REDLOCK_OWNER also works as a TICKET here.\n"
    "\n"
    "  redlock release deploy \"$ticket\"\n"
    "  redlock release --force deploy \"$value\"\n"
    "\n"
    "      --force              delete the lock with the VALUE that show printed, or\n"
    "                           without VALUE that of whoever owns it now. The owner\n"
    "                           may keep running until its deadline.\n"
    "      --key KEY            use instead of KEY; repeat, with one TICKET per key\n";

static const char list_page[] =
    "Usage: redlock list [OPTION...] [PATTERN]\n"
    "List the key, owner, nodes and remaining time of each lock that matches the\n"
    "glob PATTERN. The command uses SCAN and ignores keys of other applications.\n"
    "Exit status: 0 listed, 69 unknown, because too few nodes replied and can vote.\n"
    "\n"
    "  redlock list\n"
    "  redlock list --json 'job:*'\n";

static const char show_page[] =
    "Usage: redlock show [OPTION...] [KEY]\n"
    "Show the owner, remaining time and value of the lock KEY. With -v or without\n"
    "KEY, show the state of each node.\n"
    "Exit status with KEY: 0 held, 1 not held, 69 unknown, 78 other data or no TTL.\n"
    "Without KEY: 0 a quorum can vote, 69 no quorum, 78 misconfigured nodes.\n"
    "\n"
    "  redlock show\n"
    "  redlock show deploy\n"
    "  until redlock show -q deploy; [ $? = 1 ]; do sleep 1; done\n"
    "\n"
    "      --limit N            show the N permits of the semaphore KEY; the status\n"
    "                           is 0 if any of them is held\n";

static const char doctor_page[] =
    "Usage: redlock doctor [OPTION...]\n"
    "Check the connectivity, settings, permissions, latency and clock of each node,\n"
    "and suggest fixes. The checks acquire temporary locks. With --max-ttl, they\n"
    "also cover strict mode.\n"
    "Exit status: 0 no errors, 1 errors found, 69 no quorum, 78 misconfigured nodes.\n"
    "\n"
    "  redlock doctor\n"
    "  redlock doctor --sample 15s\n"
    "\n"
    "      --fence              also test fencing, which leaves a counter behind,\n"
    "                           and check all counters (33,000 reads per node)\n"
    "      --sample DUR         measure clock rates this long (needs at least 10s)\n";

static const char wait_ready_page[] =
    "Usage: redlock wait-ready [OPTION...]\n"
    "Wait until the next node may be restarted: every node grants a test lock, and\n"
    "stores every lock that 'redlock list' shows. This can take as long as the\n"
    "longest TTL, or two minutes if an owner's connection failed during a SET. In\n"
    "strict mode, it includes the quarantine of a new node. Pass the clients' nodes,\n"
    "maximum TTL and timeouts. Locks of other libraries are not checked.\n"
    "Exit status: 0 ready, 69 timed out, 78 a cluster, or a refused login or scan.\n"
    "\n"
    "  redlock wait-ready && ssh redis-a systemctl restart redis\n"
    "\n"
    "  -w, --wait DUR           maximum time to wait (default: forever)\n"
    "      --timeout DUR        same as --wait; both also accept plain seconds\n";

static const char client_page[] =
    "\n"
    "Client options:\n"
    "      --cacert FILE        CA bundle for TLS (default: system trust store)\n"
    "      --cert FILE          client certificate for TLS\n"
    "      --key-file FILE      private key for --cert\n"
    "      --sni NAME           TLS server name (default: the host in the URI)\n"
    "      --prefix TEXT        prepend TEXT to KEY\n"
    "      --quorum N           nodes that must agree (default: a majority)\n"
    "      --node-timeout DUR   timeout per reply (default: TTL / 20, 20ms to 500ms)\n"
    "      --connect-timeout DUR\n"
    "                           timeout for DNS, connect and handshake (default: 1s)\n"
    "      --drift-ppm N        clock drift allowance (default: 10000, or 1%)\n"
    "      --max-ttl DUR        use strict mode with this maximum TTL (default:\n"
    "                           REDLOCK_MAX_TTL)\n"
    "      --allow-eviction     in strict mode, accept nodes that may evict locks\n"
    "      --max-clock-skew DUR\n"
    "                           refuse --fence on a node whose clock is further from\n"
    "                           the local one, or 'off' (default: 5m)\n"
    "      --replicas N         with a single node, require N replicas to acknowledge\n"
    "      --replica-timeout DUR\n"
    "                           timeout for acknowledgments (default: 100ms)\n";

static const char common_page[] =
    "\n"
    "Common options:\n"
    "      --node URI           add a node, or a list of nodes\n"
    "                           (default: REDLOCK_NODES)\n"
    "      --nodes-file FILE    read one URI per line; # starts a comment\n"
    "      --password-file FILE\n"
    "                           read the password for URIs that have none (default:\n"
    "                           the value of REDLOCK_PASSWORD)\n"
    "      --sentinel-password-file FILE\n"
    "                           read the password for the Sentinels\n"
    "      --json               print one JSON object per line (run: to stderr)\n"
    "  -q, --quiet              print only results, usage errors and outages\n"
    "  -v, --verbose            print details; repeat for debug logging\n"
    "  -h, --help               show this help\n"
    "  -V, --version            show the version\n";

static const char syntax_page[] =
    "\n"
    "URI is redis://[user[:password]@]host[:port][/db] or unix:///path[?db=N].\n"
    "Use rediss:// for TLS, and brackets around IPv6 addresses.\n"
    "Behind Sentinel, use redis+sentinel://host[:port]/SERVICE[?addr=host:port&...].\n"
    "For Redis Cluster, use redis://host[:port][?addr=host:port&...] as one node.\n"
    "DUR is a number with the unit ms, s, m or h, such as 500ms, 1.5s or 1m30s.\n";

static const struct {
    enum cli_command command;
    const char *text;
} pages[] = {
    {COMMAND_RUN, run_page},       {COMMAND_ACQUIRE, acquire_page},
    {COMMAND_EXTEND, extend_page}, {COMMAND_RELEASE, release_page},
    {COMMAND_SHOW, show_page},     {COMMAND_LIST, list_page},
    {COMMAND_DOCTOR, doctor_page}, {COMMAND_WAIT_READY, wait_ready_page},
};

void help_print(FILE *stream, enum cli_command command)
{
    const char *page = general_page;

    for (size_t i = 0; i < sizeof pages / sizeof pages[0]; i++)
        if (pages[i].command == command)
            page = pages[i].text;
    fputs(page, stream);
    if (page == general_page)
        return;
    fputs(common_page, stream);
    fputs(client_page, stream);
    fputs(syntax_page, stream);
    if (command == COMMAND_RUN)
        fputs(run_details_page, stream);
}
