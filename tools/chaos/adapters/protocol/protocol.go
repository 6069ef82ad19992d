// Package protocol has the code that the Go adapters share. ../README.md describes the protocol.
package protocol

import (
	"bufio"
	"cmp"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"strings"
	"time"
)

// NodeTimeout is the scenario's timeout for a node's reply.
var NodeTimeout = Milliseconds(cmp.Or(os.Getenv("REDLOCK_CHAOS_NODE_TIMEOUT_MS"), "100"))

// Milliseconds parses a field of a command.
func Milliseconds(field string) time.Duration {
	duration, err := time.ParseDuration(field + "ms")
	if err != nil {
		log.Fatal(err)
	}
	return duration
}

// Version returns the version of a module that is linked into the program.
func Version(path string) string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == path {
				return strings.TrimPrefix(module.Version, "v")
			}
		}
	}
	return "unknown"
}

// Serve passes the fields of each command to execute, and prints the result on one line.
func Serve(execute func(fields []string) string) {
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		fmt.Println(strings.ReplaceAll(execute(strings.Fields(input.Text())), "\n", "; "))
	}
}
