// This program connects redsync to redlock-chaos. ../README.md describes the protocol.
package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand"
	"time"

	"adapters/protocol"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/redigo"
	driver "github.com/gomodule/redigo/redis"
)

var (
	client *redsync.Redsync
	locks  = map[string]*redsync.Mutex{}
)

func connect(uris []string) string {
	var pools []redis.Pool
	for _, uri := range uris {
		dial := func() (driver.Conn, error) {
			timeout := protocol.NodeTimeout
			return driver.DialURL(uri, driver.DialConnectTimeout(timeout),
				driver.DialReadTimeout(timeout), driver.DialWriteTimeout(timeout))
		}
		pools = append(pools, redigo.NewPool(&driver.Pool{MaxIdle: 1, Dial: dial}))
	}
	client = redsync.New(pools...)
	return "ok 0"
}

// formatFailure replies with the error if it is about communication, and otherwise with refusal.
func formatFailure(id string, err error, refusal string) string {
	if _, ok := errors.AsType[*redsync.RedisError](err); ok {
		return fmt.Sprint("error ", id, " ", err)
	}
	return refusal + " " + id
}

func retryDelay(int) time.Duration {
	return time.Duration(5+rand.Intn(20)) * time.Millisecond
}

func acquire(id, key string, ttl, wait time.Duration) string {
	received := time.Now()
	mutex := client.NewMutex(key, redsync.WithExpiry(ttl), redsync.WithTries(math.MaxInt),
		redsync.WithRetryDelayFunc(retryDelay))
	var err error
	if wait == 0 {
		err = mutex.TryLock()
	} else {
		ctx, cancel := context.WithTimeout(context.Background(), wait)
		defer cancel()
		err = mutex.LockContext(ctx)
	}
	if err != nil {
		return formatFailure(id, err, "busy")
	}
	locks[id] = mutex
	return fmt.Sprintf("ok %s %d %s", id, mutex.Until().Sub(received).Milliseconds(), mutex.Value())
}

func extend(id string, ttl time.Duration) string {
	received := time.Now()
	mutex := locks[id]
	redsync.WithExpiry(ttl).Apply(mutex)
	if ok, err := mutex.Extend(); !ok {
		return formatFailure(id, err, "lost")
	}
	return fmt.Sprintf("ok %s %d", id, mutex.Until().Sub(received).Milliseconds())
}

func release(id string) string {
	defer delete(locks, id)
	if ok, err := locks[id].Unlock(); !ok {
		return formatFailure(id, err, "lost")
	}
	return "ok " + id
}

func main() {
	protocol.Serve(func(f []string) string {
		switch f[0] {
		case "hello":
			return "ok 0 redsync " + protocol.Version("github.com/go-redsync/redsync/v4")
		case "nodes":
			return connect(f[1:])
		case "acquire":
			return acquire(f[1], f[2], protocol.Milliseconds(f[3]), protocol.Milliseconds(f[4]))
		case "extend":
			return extend(f[1], protocol.Milliseconds(f[2]))
		case "release":
			return release(f[1])
		}
		panic("unknown command " + f[0])
	})
}
