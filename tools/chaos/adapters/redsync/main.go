// This program connects redsync to redlock-chaos. ../README.md describes the protocol.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/redigo"
	driver "github.com/gomodule/redigo/redis"
)

// The default applies if the harness does not set REDLOCK_CHAOS_NODE_TIMEOUT_MS.
var nodeTimeout = 100 * time.Millisecond

// An adapter has one method per command. Each method returns the reply line.
type adapter struct {
	client *redsync.Redsync
	locks  map[string]*redsync.Mutex
}

func newPool(uri string) redis.Pool {
	dial := func() (driver.Conn, error) {
		return driver.DialURL(uri, driver.DialConnectTimeout(nodeTimeout),
			driver.DialReadTimeout(nodeTimeout), driver.DialWriteTimeout(nodeTimeout))
	}
	return redigo.NewPool(&driver.Pool{MaxIdle: 1, Dial: dial})
}

func (a *adapter) connect(uris []string) string {
	var pools []redis.Pool
	for _, uri := range uris {
		pools = append(pools, newPool(uri))
	}
	a.client = redsync.New(pools...)
	return "ok 0"
}

// formatFailure replies with takenStatus if a node refused the command because of the key's value,
// and with the error otherwise.
func formatFailure(id string, err error, takenStatus string) string {
	var taken *redsync.ErrTaken
	var nodeTaken *redsync.ErrNodeTaken
	if errors.As(err, &taken) || errors.As(err, &nodeTaken) {
		return takenStatus + " " + id
	}
	return "error " + id + " " + strings.Join(strings.Fields(fmt.Sprint(err)), " ")
}

func (a *adapter) acquire(id, key string, ttl, wait time.Duration) string {
	received := time.Now()
	mutex := a.client.NewMutex(key, redsync.WithExpiry(ttl), redsync.WithTries(1))
	// Retry here, because redsync discards the cause of a failure when a deadline ends its wait.
	for {
		err := mutex.Lock()
		if err == nil {
			a.locks[id] = mutex
			validity := mutex.Until().Sub(received)
			return fmt.Sprintf("ok %s %d %s", id, validity.Milliseconds(), mutex.Value())
		}
		if time.Since(received) >= wait {
			return formatFailure(id, err, "busy")
		}
		time.Sleep(time.Duration(5+rand.Intn(20)) * time.Millisecond)
	}
}

func (a *adapter) extend(id string, ttl time.Duration) string {
	received := time.Now()
	held := a.locks[id]
	// The TTL of a Mutex is fixed, so another TTL needs another Mutex with the same value.
	mutex := a.client.NewMutex(held.Name(), redsync.WithValue(held.Value()), redsync.WithExpiry(ttl))
	if ok, err := mutex.Extend(); !ok {
		return formatFailure(id, err, "lost")
	}
	return fmt.Sprintf("ok %s %d", id, mutex.Until().Sub(received).Milliseconds())
}

func (a *adapter) release(id string) string {
	mutex := a.locks[id]
	delete(a.locks, id)
	if ok, err := mutex.Unlock(); !ok {
		return formatFailure(id, err, "lost")
	}
	return "ok " + id
}

func parseMilliseconds(text string) time.Duration {
	ms, err := strconv.Atoi(text)
	if err != nil {
		log.Fatal(err)
	}
	return time.Duration(ms) * time.Millisecond
}

func main() {
	rand.Seed(time.Now().UnixNano()) // Before Go 1.20, every process has the same seed.
	if text := os.Getenv("REDLOCK_CHAOS_NODE_TIMEOUT_MS"); text != "" {
		nodeTimeout = parseMilliseconds(text)
	}
	a := adapter{locks: map[string]*redsync.Mutex{}}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		switch f := strings.Split(input.Text(), " "); f[0] {
		case "hello":
			fmt.Println("ok 0 redsync 4.11.0")
		case "nodes":
			fmt.Println(a.connect(f[1:]))
		case "acquire":
			fmt.Println(a.acquire(f[1], f[2], parseMilliseconds(f[3]), parseMilliseconds(f[4])))
		case "extend":
			fmt.Println(a.extend(f[1], parseMilliseconds(f[2])))
		case "release":
			fmt.Println(a.release(f[1]))
		default:
			log.Fatalf("unknown command %q", f[0])
		}
	}
}
