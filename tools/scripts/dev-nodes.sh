#!/usr/bin/env bash
# Manage durable Redis nodes on 127.0.0.1, as containers or local processes. Unlike the servers of
# tools/testkit, they keep running after the command exits and need no build.
#
# The state directory contains the files lock and state ("runtime port count image"). Each process
# has a folder nK with data, log and pid ("pid start-time", which detects a reused PID).
set -euo pipefail

script_dir=$(cd "$(dirname "$0")" && pwd)
default_dir=${XDG_RUNTIME_DIR:-/tmp}/redlock-dev-nodes-$UID
# Keep locks across restarts. docker-compose.yml uses the same settings.
settings=(--appendonly yes --appendfsync always --no-appendfsync-on-rewrite no
    --maxmemory-policy noeviction --save "" --protected-mode no)

usage() {
    cat <<USAGE
usage: tools/scripts/dev-nodes.sh COMMAND [options] [N...]
Manage independent local Redis nodes for experiments.

  start         start five nodes on 127.0.0.1:7001 to 7005, unless they are running
  stop          stop the nodes and delete their data
  status        print the state of each node
  nodes         print the node list: export REDLOCK_NODES="\$(tools/scripts/dev-nodes.sh nodes)"
  kill N...     send SIGKILL to node N, counted from 1
  restart N...  start a killed node with its data
  pause N...    suspend a node, leaving its connections open
  resume N...   resume a paused node

Options:
  --runtime R   start: docker, process or auto (default: auto, which prefers Docker)
  --count N     start: number of nodes (default: 5)
  --port P      start: first port (default: 7001)
  --keep-data   stop: keep the data for the next start
  --dir DIR     state and data directory (default: $default_dir)

For strict mode, see docs/strict-mode.md.
They have no password. Before Redis 7, that lets any local user write files as their user.
REDLOCK_IMAGE selects the Docker image (default: redis:8, or an image built from the
distribution's packages if no registry is reachable).
Exit status: 0 success, 64 usage error, 69 failure or (status) a node is not up.
USAGE
}

log() { # Print a message without the credentials of any URI in it.
    local message="$*"
    message=${message/:\/\/*@/://***@}
    printf 'dev-nodes: %s\n' "${message/password=*/password=***}" >&2
}
die() { # die STATUS MESSAGE...
    local status=$1
    shift
    log "$@"
    exit "$status"
}
bad_usage() { die 64 "$* (see tools/scripts/dev-nodes.sh --help)"; }

# ---- command line ----------------------------------------------------------

command=${1-}
case $command in
-h | --help) usage; exit 0 ;;
start | stop | status | nodes | kill | restart | pause | resume) shift ;;
'') usage >&2; exit 64 ;;
*) bad_usage "unknown command '$command'" ;;
esac

dir=$default_dir
want_runtime='' want_port='' want_count='' keep_data='' numbers=()
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage; exit 0 ;;
    --runtime | --count | --port | --dir)
        [ $# -ge 2 ] || bad_usage "$1 needs a value"
        case $1 in
        --runtime) want_runtime=$2 ;;
        --count) want_count=$2 ;;
        --port) want_port=$2 ;;
        --dir) dir=$2 ;;
        esac
        shift
        ;;
    --keep-data) keep_data=1 ;;
    -*) bad_usage "unknown option '$1'" ;;
    *) numbers+=("$1") ;;
    esac
    shift
done

is_number() { [[ $1 =~ ^[1-9][0-9]{0,4}$ ]] && [ "$1" -ge "$2" ] && [ "$1" -le "$3" ]; }
case $want_runtime in '' | auto | docker | process) ;; *) bad_usage "--runtime must be auto, docker or process" ;; esac
[ -z "$want_count" ] || is_number "$want_count" 1 31 || bad_usage "--count must be a number from 1 to 31"
[ -z "$want_port" ] || is_number "$want_port" 1 65504 || bad_usage "--port must be a number from 1 to 65504"
[ -n "$dir" ] || bad_usage "--dir is empty"
case $command in
kill | restart | pause | resume) [ ${#numbers[@]} -gt 0 ] || bad_usage "node numbers are missing, for example: tools/scripts/dev-nodes.sh $command 1 2" ;;
*) [ ${#numbers[@]} -eq 0 ] || bad_usage "unexpected argument '${numbers[0]}'" ;;
esac
case $dir in /*) ;; *) dir=$PWD/$dir ;; esac
dir=${dir%/}
option='' # appended to suggested commands
[ "$dir" = "$default_dir" ] || option=$(printf ' --dir %q' "$dir")

# ---- state -----------------------------------------------------------------

runtime='' port=7001 count=5 image=-

# The default directory has a predictable name in /tmp, so another user may have created it.
check_dir() {
    [ -n "$(find "$dir" -maxdepth 0 -type d -user "$UID" ! -perm /022)" ] ||
        die 69 "$dir is not a directory that only you can write to; choose another with --dir"
}

# The shell would evaluate anything but a number in arithmetic, and runtime is part of function names.
load_state() {
    [ -f "$dir/state" ] || return 1
    check_dir
    read -r runtime port count image <"$dir/state" || :
    if [[ ! $runtime =~ ^(docker|process)$ ]] || ! is_number "$port" 1 65504 || ! is_number "$count" 1 31; then
        die 69 "$dir/state is damaged; delete it"
    fi
}
save_state() { echo "$runtime $port $count $image" >"$dir/state"; }
need_state() { load_state || die 69 "no nodes have been started; run: tools/scripts/dev-nodes.sh start$option"; }

port_of() { echo $((port + $1 - 1)); }

# Serialize the commands for one directory. stop deletes the lock file, so check after waiting that
# the locked file is still in place.
lock_dir() {
    while :; do
        (umask 077 && mkdir -p "$dir") || die 69 "cannot create $dir; choose another with --dir"
        check_dir
        exec 9>"$dir/lock"
        flock -w 300 9 || die 69 "another tools/scripts/dev-nodes.sh has been busy with $dir for 5 minutes; try again later"
        [ ! "$dir/lock" -ef /dev/fd/9 ] || break
    done
    trap '[ -f "$dir/state" ] || remove_dir' EXIT
}

remove_dir() {
    local i
    for ((i = 1; i <= count; i++)); do rm -rf "$dir/n$i"; done
    rm -f "$dir/state" "$dir/lock"
    rmdir "$dir" 2>/dev/null || :
}

# ---- readiness -------------------------------------------------------------

is_responding() ( # is_responding PORT: succeed if the server replies to PING
    exec 2>/dev/null 3<>"/dev/tcp/127.0.0.1/$1" || exit 1
    printf 'PING\r\n' >&3
    read -r -t 5 line <&3 && [[ $line == +PONG* ]]
)
port_taken() (exec 2>/dev/null 3<>"/dev/tcp/127.0.0.1/$1")

wait_ready() { # wait_ready N...: wait for the nodes; fail if one exits or after 120 s
    local i limit=$((SECONDS + 120))
    for i; do
        until is_responding "$(port_of "$i")"; do
            if [ "$(state_of "$i")" = down ] || [ "$SECONDS" -ge "$limit" ]; then
                log "n$i on port $(port_of "$i") is not responding; its log ends with:"
                print_log_tail "$i" | sed 's/^/    /' >&2
                return 1
            fi
            sleep 0.05
        done
    done
}

# ---- runtime: local processes ----------------------------------------------

server_program() { command -v redis-server || command -v valkey-server; }

# Set pid and proc_state. Fail unless the recorded server process is still running.
find_process() { # find_process N
    local start now comm stat
    pid='' proc_state=''
    {
        read -r pid start <"$dir/n$1/pid" && read -r stat <"/proc/$pid/stat" && read -r comm <"/proc/$pid/comm"
    } 2>/dev/null || return 1
    read -r proc_state now < <(stat_fields "$stat")
    [ "$now" = "$start" ] && [ "$proc_state" != Z ] && [[ $comm == *-server ]]
}
stat_fields() { # Print "STATE START-TIME" from a /proc/PID/stat line, whose name may have spaces.
    local fields
    read -r -a fields <<<"${1##*) }"
    echo "${fields[0]} ${fields[19]}"
}

process_launch() { # process_launch N
    local node_dir=$dir/n$1 child stat start _
    mkdir -p "$node_dir/data"
    setsid "$(server_program)" --port "$(port_of "$1")" --bind 127.0.0.1 --dir "$node_dir/data" \
        --daemonize no "${settings[@]}" </dev/null >>"$node_dir/log" 2>&1 9>&- &
    child=$!
    read -r stat <"/proc/$child/stat" || return 1
    read -r _ start < <(stat_fields "$stat")
    echo "$child $start" >"$node_dir/pid"
    until find_process "$1"; do # wait for setsid to execute the server
        kill -0 "$child" 2>/dev/null || return 1
        sleep 0.01
    done
}
process_state() {
    find_process "$1" || { echo down; return; }
    [ "$proc_state" = T ] && echo paused || echo up
}
process_signal() { # process_signal SIGNAL N
    local pid proc_state
    find_process "$2" || return 0
    kill "-$1" "$pid" 2>/dev/null || :
}
process_end() { # process_end SIGNAL N: signal the node and wait; send SIGKILL after 5 s
    local pid proc_state limit=$((SECONDS + 5))
    process_signal "$1" "$2"
    [ "$1" = KILL ] || process_signal CONT "$2" # a paused process cannot handle signals
    while find_process "$2"; do
        [ "$SECONDS" -lt "$limit" ] || process_signal KILL "$2"
        sleep 0.02
    done
}
process_kill() { process_end KILL "$1"; }
process_stop() { process_end TERM "$1"; }
process_restart() { process_launch "$1"; }
process_pause() { process_signal STOP "$1"; }
process_resume() { process_signal CONT "$1"; }
process_log_tail() { tail -n 5 "$dir/n$1/log"; }
process_name() { find_process "$1" && echo "pid $pid" || echo "no process"; }

# ---- runtime: Docker -------------------------------------------------------

label() { echo "redlock.dev-nodes=$dir"; }
container() { # Print the container name, which depends on the state directory.
    if [ "$dir" = "$default_dir" ]; then
        echo "redlock-n$1"
    else
        echo "redlock-$(cksum <<<"$dir" | cut -d' ' -f1)-n$1"
    fi
}
docker_is_running() { command -v docker >/dev/null && timeout 120 docker version >/dev/null 2>&1; }

docker_launch() { # docker_launch N
    local name
    name=$(container "$1")
    docker volume create --label "$(label)" "$name" >/dev/null &&
        docker run -d --name "$name" --label "$(label)" --publish "127.0.0.1:$(port_of "$1"):6379" \
            --volume "$name:/data" "$image" redis-server "${settings[@]}" >/dev/null
}
docker_state() {
    case $(docker inspect -f '{{.State.Status}}' "$(container "$1")" 2>/dev/null || :) in
    running) echo up ;;
    paused) echo paused ;;
    *) echo down ;;
    esac
}
docker_kill() { docker kill "$(container "$1")" >/dev/null; }
docker_stop() {
    [ "$(docker_state "$1")" != paused ] || docker_resume "$1"
    docker stop -t 5 "$(container "$1")" >/dev/null
}
docker_restart() {
    if docker inspect "$(container "$1")" >/dev/null 2>&1; then
        docker start "$(container "$1")" >/dev/null
    else
        docker_launch "$1"
    fi
}
docker_pause() { docker pause "$(container "$1")" >/dev/null; }
docker_resume() { docker unpause "$(container "$1")" >/dev/null; }
docker_log_tail() { docker logs --tail 5 "$(container "$1")" 2>&1; }
docker_name() { echo "container $(container "$1")"; }
docker_remove_all() {
    local found
    command -v docker >/dev/null || return 0
    found=$(docker ps -aq --filter "label=$(label)" 2>/dev/null) || return 0
    # shellcheck disable=SC2086 # ids
    [ -z "$found" ] || docker rm -f -v $found >/dev/null
    found=$(docker volume ls -q --filter "label=$(label)")
    # shellcheck disable=SC2086
    [ -z "$found" ] || docker volume rm $found >/dev/null
}

state_of() { "${runtime}_state" "$1"; }
print_log_tail() { "${runtime}_log_tail" "$1" 2>/dev/null || :; }
all_numbers() { seq 1 "$count"; }

# ---- commands --------------------------------------------------------------

check_ports() {
    local i
    for i in $(all_numbers); do
        if port_taken "$(port_of "$i")"; then
            die 69 "port $(port_of "$i") is in use; find the process with:" \
                "ss -ltnp 'sport = :$(port_of "$i")' and stop it, or use other ports: tools/scripts/dev-nodes.sh start --port 7101"
        fi
    done
}

create_nodes() { # Create the nodes in $runtime, and remove them again on failure.
    local i
    if [ "$runtime" = docker ]; then
        docker_remove_all || return 1 # left over when the state directory was lost
        check_ports
        image=$("$script_dir/choose-image.sh" 9>&-) || return 1
    else
        check_ports
        server_program >/dev/null || { log "redis-server was not found; install it with: tools/scripts/install-deps.sh"; return 1; }
    fi
    save_state
    for i in $(all_numbers); do
        "${runtime}_launch" "$i" || { log "n$i could not be started"; remove_nodes; return 1; }
    done
    # shellcheck disable=SC2046
    wait_ready $(all_numbers) || { remove_nodes; return 1; }
}

remove_nodes() {
    local i
    if [ "$runtime" = process ]; then
        for i in $(all_numbers); do process_stop "$i"; done
    else
        docker_remove_all
    fi
    remove_dir
}

start_existing() { # Restart or resume the nodes that are not running.
    local i restarted=()
    [ -z "$want_runtime" ] || [ "$want_runtime" = auto ] || [ "$want_runtime" = "$runtime" ] ||
        die 64 "the existing nodes use the $runtime runtime; first run: tools/scripts/dev-nodes.sh stop$option"
    if [ "${want_port:-$port}" != "$port" ] || [ "${want_count:-$count}" != "$count" ]; then
        die 64 "$count nodes already exist, starting at port $port; first run: tools/scripts/dev-nodes.sh stop$option"
    fi
    for i in $(all_numbers); do
        case $(state_of "$i") in
        down)
            ! port_taken "$(port_of "$i")" || die 69 "port $(port_of "$i") of n$i is in use by another process"
            "${runtime}_restart" "$i" || die 69 "n$i could not be restarted"
            restarted+=("n$i")
            ;;
        paused) "${runtime}_resume" "$i" && restarted+=("n$i") ;;
        esac
    done
    # shellcheck disable=SC2046
    wait_ready $(all_numbers) || die 69 "some nodes did not start; to recreate them, run: tools/scripts/dev-nodes.sh stop$option; tools/scripts/dev-nodes.sh start$option"
    if [ ${#restarted[@]} -eq 0 ]; then
        log "already up: $count nodes ($runtime)"
    else
        log "restarted: ${restarted[*]}"
    fi
}

cmd_start() {
    lock_dir
    if load_state; then
        start_existing
        return
    fi
    port=${want_port:-7001} count=${want_count:-5}
    runtime=${want_runtime:-auto}
    if [ "$runtime" = auto ] && docker_is_running; then
        runtime=docker
        create_nodes || { log "the containers did not start; using local processes"; runtime=auto; lock_dir; }
    elif [ "$runtime" = docker ]; then
        docker_is_running || die 69 "the Docker daemon is not responding; start it, or use: tools/scripts/dev-nodes.sh start --runtime process"
        create_nodes || die 69 "cannot start the nodes in Docker; try: tools/scripts/dev-nodes.sh start --runtime process"
    fi
    if [ "$runtime" = auto ] || [ "$runtime" = process ]; then
        runtime=process image=-
        create_nodes || die 69 "cannot start the nodes"
    fi
    if [ "$runtime" = docker ]; then
        log "up: $count nodes in Docker ($image), 127.0.0.1:$port to $(port_of "$count")"
    else
        log "up: $count redis-server processes, 127.0.0.1:$port to $(port_of "$count"), in $dir"
    fi
    log "to use the nodes, run: export REDLOCK_NODES=\"\$(tools/scripts/dev-nodes.sh nodes$option)\""
}

cmd_stop() {
    local i
    lock_dir
    if ! load_state; then
        remove_nodes
        log "no nodes were running"
    elif [ -n "$keep_data" ]; then
        for i in $(all_numbers); do
            [ "$(state_of "$i")" = down ] || "${runtime}_stop" "$i"
        done
        log "stopped the nodes and kept their data"
    else
        remove_nodes
        log "stopped the nodes and deleted their data"
    fi
}

cmd_status() {
    local i state all_up=1
    need_state
    for i in $(all_numbers); do
        state=$(state_of "$i")
        [ "$state" != up ] || is_responding "$(port_of "$i")" || state=timeout
        [ "$state" = up ] || all_up=
        printf 'n%-3s redis://127.0.0.1:%-6s %-7s %s\n' "$i" "$(port_of "$i")" "$state" "$("${runtime}_name" "$i")"
    done
    [ -n "$all_up" ] || exit 69
}

cmd_nodes() {
    local i list=()
    need_state
    for i in $(all_numbers); do list+=("redis://127.0.0.1:$(port_of "$i")"); done
    echo "${list[*]}"
}

# apply_to_nodes COMMAND STATES MESSAGE: apply COMMAND to each selected node that is in one of STATES
apply_to_nodes() {
    local i state
    need_state
    for i in "${numbers[@]}"; do
        is_number "$i" 1 "$count" || bad_usage "invalid node '$i'; expected 1 to $count"
    done
    lock_dir
    for i in "${numbers[@]}"; do
        state=$(state_of "$i")
        case " $2 " in
        *" $state "*)
            "${runtime}_$1" "$i" || die 69 "could not $1 n$i"
            [ "$1" != restart ] || wait_ready "$i" || die 69 "n$i did not restart"
            log "n$i $3"
            ;;
        *) log "n$i is $state: nothing to $1" ;;
        esac
    done
}

case $command in
start) cmd_start ;;
stop) cmd_stop ;;
status) cmd_status ;;
nodes) cmd_nodes ;;
kill) apply_to_nodes kill "up paused" "killed" ;;
restart) apply_to_nodes restart "down" "restarted" ;;
pause) apply_to_nodes pause "up" "paused" ;;
resume) apply_to_nodes resume "paused" "resumed" ;;
esac
