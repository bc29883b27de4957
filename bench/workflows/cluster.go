package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/bench/internal/pgmeter"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/shard"
)

// A setup is the first message to a node process.
type setup struct {
	Kind        kind
	Nodes       int
	Types       int  // for manyTypes
	Ring        bool // likewise
	URL, Schema string
}

// A load is one round. Each caller executes runs for the duration, and at least one.
type load struct {
	Callers, Steps int
	For            time.Duration
}

// A report is a node's answer to a load.
type report struct {
	Took    []float64     // milliseconds for each run
	Elapsed time.Duration // until the last result
}

// serveLoads runs a node, which answers each load on its standard input with a report.
func serveLoads(ctx context.Context) {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var s setup
	check(in.Decode(&s))
	a, stop := s.startApp(ctx)
	defer stop()
	check(out.Encode(report{}))
	for {
		var l load
		err := in.Decode(&l)
		if errors.Is(err, io.EOF) {
			break
		}
		check(err)
		check(out.Encode(a.round(l)))
	}
}

func (s setup) startApp(ctx context.Context) (_ app, stop func()) {
	if s.Kind == dbosSteps {
		return startDBOS(ctx, s.URL, s.Schema)
	}
	if s.Kind == floorSteps {
		return startFloor(ctx, s.URL, s.Schema)
	}
	node, stop := s.startNode(ctx, "bench")
	switch s.Kind {
	case expiring:
		return joinExpiring(ctx, node), stop
	case manyTypes:
		return joinTypes(ctx, node, s.Types, s.sharding()), stop
	default:
		return joinSteps(ctx, node), stop
	}
}

func (s setup) sharding() entity.Sharding {
	if s.Ring {
		return entity.Sharding{Ring: new(shard.Ring)}
	}
	return entity.Sharding{}
}

func (a app) round(l load) report {
	var all sync.WaitGroup
	took, began := make([][]float64, l.Callers), time.Now()
	for i := range took {
		all.Go(func() {
			for len(took[i]) == 0 || time.Since(began) < l.For {
				took[i] = append(took[i], a.timed(l.Steps).Seconds()*1000)
			}
		})
	}
	all.Wait()
	r := report{slices.Concat(took...), time.Since(began)}
	if a.drain != nil {
		a.drain()
	}
	return r
}

// A cluster is one or more node processes with a schema of their own.
type cluster struct {
	setup
	members []member
}

type member struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *json.Decoder
}

var clusters atomic.Int64 // numbers the schemas

func startCluster(ctx context.Context, s setup) *cluster {
	number := clusters.Add(1)
	s.Schema = fmt.Sprint(*schema, "_", number)
	c := &cluster{setup: s}
	for i := range s.Nodes {
		cmd := exec.CommandContext(ctx, must(os.Executable()), "-url", s.URL, "-member")
		if *profile != "" {
			cmd.Args = append(cmd.Args, "-cpuprofile", fmt.Sprintf("%s.%d.%s.%d", *profile, number, s.Kind, i))
		}
		cmd.Stderr = os.Stderr
		m := member{cmd, must(cmd.StdinPipe()), json.NewDecoder(must(cmd.StdoutPipe()))}
		check(cmd.Start())
		check(json.NewEncoder(m.in).Encode(s))
		c.members = append(c.members, m)
	}
	c.collect()
	return c
}

// round divides the callers among the nodes, and combines their reports.
func (c *cluster) round(l load) report {
	for i, m := range c.members {
		callers := (l.Callers + i) / len(c.members)
		check(json.NewEncoder(m.in).Encode(load{callers, l.Steps, l.For}))
	}
	return c.collect()
}

func (c *cluster) collect() (sum report) {
	for _, m := range c.members {
		var r report
		check(m.out.Decode(&r))
		sum = report{append(sum.Took, r.Took...), max(sum.Elapsed, r.Elapsed)}
	}
	return sum
}

// warm opens connections and allocates the shards.
func (c *cluster) warm() {
	runs := 2000
	if c.Kind == dbosSteps {
		runs = 200 // it has no shards
	}
	for runs > 0 {
		runs -= len(c.round(load{64, 1, time.Second}).Took)
	}
}

func (c *cluster) cpu() (sum time.Duration) {
	for _, m := range c.members {
		sum += pgmeter.CPU(m.cmd.Process.Pid)
	}
	return sum
}

func (c *cluster) stop(ctx context.Context) {
	for _, m := range c.members {
		check(m.in.Close())
	}
	for _, m := range c.members {
		check(m.cmd.Wait())
	}
	dropSchema(ctx, c.Schema)
}

func dropSchema(ctx context.Context, name string) {
	conn := must(pgx.Connect(ctx, *url))
	must(conn.Exec(ctx, `DROP SCHEMA IF EXISTS `+pgx.Identifier{name}.Sanitize()+` CASCADE`))
	check(conn.Close(ctx))
}
