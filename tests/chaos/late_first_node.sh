#!/bin/sh
# Runs redis-server for `redlock-chaos --server`, and starts node 1 a second after the others.
# Uptimes are whole seconds, so servers that start together sometimes differ by that much too.
case $1 in */n1/redis.conf) sleep 1 ;; esac
exec redis-server "$@"
