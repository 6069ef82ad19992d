// This program runs redsync for redlock-bench. ../redsync.h describes the protocol.
package main

import (
	"bufio"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	driver "github.com/go-redsync/redsync/v4/redis/rueidis"
	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidiscompat"
)

var (
	input   = bufio.NewReader(os.Stdin)
	output  = bufio.NewWriter(os.Stdout)
	client  *redsync.Redsync
	prefix  string
	ttl     time.Duration
	nextKey atomic.Int64
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func read(values ...any) {
	_, err := fmt.Fscan(input, values...)
	check(err)
}

func connect() {
	var nodes int
	read(&prefix, &ttl, &nodes)
	pools := make([]redis.Pool, nodes)
	for i := range pools {
		var uri string
		read(&uri)
		options, err := rueidis.ParseURL(uri)
		check(err)
		options.DisableCache = true
		options.PipelineMultiplex = -1 // One connection per node combines the most requests.
		node, err := rueidis.NewClient(options)
		check(err)
		pools[i] = driver.NewPool(rueidiscompat.NewAdapter(node))
	}
	client = redsync.New(pools...)
}

func lock(key int64, options ...redsync.Option) *redsync.Mutex {
	options = append(options, redsync.WithExpiry(ttl), redsync.WithTries(math.MaxInt))
	mutex := client.NewMutex(fmt.Sprint(prefix, key), options...)
	check(mutex.Lock())
	return mutex
}

func unlock(mutex *redsync.Mutex) {
	if ok, err := mutex.Unlock(); !ok {
		log.Fatal("cannot release a lock: ", err)
	}
}

// In fail-fast mode, a late request of one cycle could make the next fail, so each has a new key.
func runFreeCycle() {
	unlock(lock(nextKey.Add(1), redsync.WithFailFast(true)))
}

// Fail-fast mode is off, because with it, releases of a contended lock sometimes fail.
func runContendedCycle(options ...redsync.Option) {
	mutex := lock(0, options...)
	// time.Sleep would often hold the lock for longer than the C side does.
	hold := syscall.NsecToTimespec(int64(time.Millisecond))
	for syscall.Nanosleep(&hold, &hold) == syscall.EINTR {
	}
	unlock(mutex)
}

var cycles = map[string]func(){
	"free":      runFreeCycle,
	"contended": func() { runContendedCycle() },
	"eager": func() {
		runContendedCycle(redsync.WithRetryDelayFunc(func(int) time.Duration {
			return time.Millisecond + rand.N(9*time.Millisecond)
		}))
	},
}

func inParallel(count int, work func(i int)) {
	var group sync.WaitGroup
	for i := range count {
		group.Go(func() { work(i) })
	}
	group.Wait()
}

func cpuTime() int64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return usage.Utime.Nano() + usage.Stime.Nano()
}

// runWorkers returns the times at which the cycles of each worker ended.
func runWorkers(workers int, duration time.Duration, cycle func()) [][]time.Duration {
	ends, start := make([][]time.Duration, workers), time.Now()
	inParallel(workers, func(i int) {
		for elapsed := time.Duration(0); elapsed < duration; {
			cycle()
			elapsed = time.Since(start)
			ends[i] = append(ends[i], elapsed)
		}
	})
	return ends
}

func measure() {
	var kind string
	var workers int
	var duration time.Duration
	read(&kind, &workers, &duration)
	runWorkers(workers, duration/10, runFreeCycle) // This warms up the runtime and loads the script.
	cpu := cpuTime()
	ends := runWorkers(workers, duration, cycles[kind])
	fmt.Fprintln(output, cpuTime()-cpu)
	for _, times := range ends {
		fmt.Fprintln(output, len(times))
		for _, end := range times {
			fmt.Fprintln(output, int64(end))
		}
	}
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("redsync-bench: ")
	connect()
	var held []*redsync.Mutex
	for {
		var command string
		var number int
		switch read(&command); command {
		case "measure":
			measure()
		case "acquire":
			read(&number)
			held = make([]*redsync.Mutex, number)
			times := make([]int64, number)
			inParallel(number, func(i int) {
				held[i] = lock(int64(i))
				times[i] = time.Now().UnixNano()
			})
			for _, acquired := range times {
				fmt.Fprintln(output, acquired)
			}
		case "release":
			read(&number)
			start := time.Now()
			unlock(held[number])
			fmt.Fprintln(output, start.UnixNano())
		default:
			log.Fatalf("unknown command %q", command)
		}
		check(output.Flush())
	}
}
