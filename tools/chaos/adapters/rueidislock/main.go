// This program connects rueidislock to redlock-chaos. ../README.md describes the protocol.
//
// rueidislock takes a majority of several keys through one client, which means one server or one
// Redis Cluster. It cannot use independent nodes, so it runs as its manual advises for one server.
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"adapters/protocol"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

type lock struct {
	ctx     context.Context // canceled when the lock is lost
	release func()
}

var (
	server  rueidis.ClientOption
	lockers = map[time.Duration]rueidislock.Locker{}
	locks   = map[string]lock{}
)

// getLocker connects on first use. Each TTL needs its own Locker.
func getLocker(ttl time.Duration) (locker rueidislock.Locker, err error) {
	if lockers[ttl] == nil {
		lockers[ttl], err = rueidislock.NewLocker(rueidislock.LockerOption{
			ClientOption: server, KeyMajority: 1, KeyValidity: ttl, TryNextAfter: protocol.NodeTimeout})
	}
	return lockers[ttl], err
}

func acquire(id, key string, ttl, wait time.Duration) string {
	locker, err := getLocker(ttl)
	if err != nil {
		return fmt.Sprint("error ", id, " ", err)
	}
	// A deadline on the context would also end the lock, so a timer ends the wait.
	parent, cancel := context.WithCancel(context.Background())
	take := locker.TryWithContext
	if wait > 0 {
		take = locker.WithContext
		defer time.AfterFunc(wait, cancel).Stop()
	}
	ctx, release, err := take(parent, key)
	if err == nil {
		locks[id] = lock{ctx, func() { release(); cancel() }}
		return "ok " + id + " -"
	}
	cancel()
	if errors.Is(err, rueidislock.ErrNotLocked) || errors.Is(err, context.Canceled) {
		return "busy " + id
	}
	return fmt.Sprint("error ", id, " ", err)
}

func main() {
	protocol.Serve(func(f []string) string {
		switch f[0] {
		case "hello":
			version := protocol.Version("github.com/redis/rueidis")
			return "ok 0 rueidislock " + version + " one-node renews no-validity"
		case "nodes":
			server = rueidis.MustParseURL(f[1])
			server.Dialer.Timeout, server.ConnWriteTimeout = protocol.NodeTimeout, protocol.NodeTimeout
			return "ok 0"
		case "acquire":
			return acquire(f[1], f[2], protocol.Milliseconds(f[3]), protocol.Milliseconds(f[4]))
		case "check":
			if locks[f[1]].ctx.Err() != nil {
				return "lost " + f[1]
			}
			return "ok " + f[1] + " -"
		case "release":
			locks[f[1]].release()
			delete(locks, f[1])
			return "unknown " + f[1]
		}
		panic("unknown command " + f[0])
	})
}
