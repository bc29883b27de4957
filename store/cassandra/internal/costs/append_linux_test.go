//go:build acceptance

package costs

import (
	"bufio"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/testing/servertest"
)

var programs = flag.String("programs", "", "the directory in which make bench-cassandra-append has built the clients")

// A contender is a client process that stores events on request.
type contender struct {
	name    string
	prefix  string // of each request
	command []string

	in      io.Writer
	out     *bufio.Scanner
	samples [6][]float64 // requests, transactions and CPU time, for a new entity and then for an active one
}

func (c *contender) start(b *testing.B) {
	cmd := exec.CommandContext(b.Context(), c.command[0], c.command[1:]...)
	c.in, c.out, cmd.Stderr = must(cmd.StdinPipe()), bufio.NewScanner(must(cmd.StdoutPipe())), os.Stderr
	must(0, cmd.Start())
	b.Cleanup(func() { _ = cmd.Wait() })
}

// store returns the requests and transactions that the client has counted. Pekko counts neither.
func (c *contender) store(b *testing.B, ids string, entities int) (requests, transactions float64) {
	must(fmt.Fprintln(c.in, c.prefix, ids, entities))
	for c.out.Scan() {
		if counts, done := strings.CutPrefix(c.out.Text(), "done"); done {
			_, _ = fmt.Sscan(counts, &requests, &transactions)
			return requests, transactions
		}
	}
	b.Fatalf("%s has ended", c.name)
	return 0, 0
}

// servingTime is the CPU time of a JVM without that of its compilers, which stay busy for many minutes.
func servingTime(pid int) time.Duration {
	total := cpuTime(pid)
	for _, file := range must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))) {
		stat, _ := os.ReadFile(file) // the thread may have ended
		if _, rest, compiles := strings.Cut(string(stat), "CompilerThre) "); compiles {
			for _, ticks := range strings.Fields(rest)[11:13] {
				total -= time.Duration(must(strconv.Atoi(ticks))) * 10 * time.Millisecond
			}
		}
	}
	return total
}

// BenchmarkEvents prints the table "Beside Pekko" of docs/benchmarks/cassandra.md.
func BenchmarkEvents(b *testing.B) {
	server := startForContenders(b)
	pekko := []string{"java", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", *programs + ":" + *programs + "/lib/*", "Peer", server.Address}
	compare(b, server, []*contender{
		{name: "Troupe, a feed for each shard", command: troupeOn(server, 1, "")},
		{name: "Troupe, `feeds=TYPE:4`", command: troupeOn(server, 1, "4")},
		{name: "Troupe, `feeds=TYPE:0`", command: troupeOn(server, 1, "0")},
		{name: "Pekko with a tag", prefix: "true", command: pekko},
		{name: "Pekko", prefix: "false", command: pekko},
	})
}

// BenchmarkEightNodes prints the table "On eight nodes". It has its own server, because its idle nodes would add to the
// costs of the other contenders.
func BenchmarkEightNodes(b *testing.B) {
	server := startForContenders(b)
	compare(b, server, []*contender{
		{name: "A feed for each shard", command: troupeOn(server, 8, "")},
		{name: "`feeds=TYPE:4`", command: troupeOn(server, 8, "4")},
	})
}

func startForContenders(b *testing.B) *servertest.Cassandra {
	if *programs == "" {
		b.Skip("run make bench-cassandra-append")
	}
	return servertest.CassandraOptions{Production: true}.Start(b)
}

func troupeOn(server *servertest.Cassandra, nodes int, feeds string) []string {
	url := "cassandra://" + server.Address + "/k" + strings.ToLower(rand.Text()) + "?replication=1" // the contenders share no data
	return []string{filepath.Join(*programs, "feeds"), "-serve", "-store", url, "-nodes", strconv.Itoa(nodes), "-feeds", feeds}
}

func compare(b *testing.B, server *servertest.Cassandra, all []*contender) {
	const entities, warmUp, rounds = 2000, 2, 3
	for _, c := range all {
		c.start(b)
		c.store(b, rand.Text(), 1) // creates the tables, one client at a time
	}
	for round := -warmUp; round < rounds; round++ {
		for _, c := range all {
			ids := rand.Text()
			for pass := range 2 { // the first creates the entities
				before := servingTime(server.PID())
				requests, transactions := c.store(b, ids, entities)
				costs := []float64{requests / entities, transactions / entities, (servingTime(server.PID()) - before).Seconds() * 1000 / entities}
				fmt.Printf("round %d, pass %d, %s: %.2f\n", round, pass, c.name, costs)
				for i := 0; i < len(costs) && round >= 0; i++ {
					column := pass*len(costs) + i
					c.samples[column] = append(c.samples[column], costs[i])
				}
			}
		}
	}
	fmt.Println("| | New entity: requests | Transactions | CPU, ms | Active entity: requests | Transactions | CPU, ms |\n|---|--:|--:|--:|--:|--:|--:|")
	for _, c := range all {
		fmt.Print("| ", c.name, " |")
		for _, s := range c.samples {
			slices.Sort(s)
			fmt.Printf(" %.2f |", s[rounds/2])
		}
		fmt.Println()
	}
}
