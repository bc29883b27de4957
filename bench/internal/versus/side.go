package versus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

type process struct {
	*exec.Cmd
	in  *json.Encoder
	out *json.Decoder
}

func (p *process) ask(c command) (t Tally) {
	exitOn(errors.Join(p.in.Encode(c), p.out.Decode(&t)))
	return t
}

func (p *process) kill() { _, _ = p.Process.Kill(), p.Wait() }

// A side is one implementation with its own database.
type side struct {
	name, url    string
	port         int
	processes    []*process
	sql          bool
	acknowledged *Tally // nil until it is filled
	admin, db    *pgx.Conn
}

// restart kills all processes, so the check that follows reads what is stored.
func (s *side) restart(size int) {
	for _, p := range s.processes {
		p.kill()
	}
	s.processes = nil
	if s.sql {
		size = 1
	}
	for i := range size {
		own := []string{"-worker", s.name, "-url", s.url, "-nodes", fmt.Sprint(size), "-port", fmt.Sprint(s.port + i)}
		cmd := exec.Command(must(os.Executable()), slices.Concat(os.Args[1:], own)...)
		cmd.Stderr = os.Stderr
		s.processes = append(s.processes, &process{cmd, json.NewEncoder(must(cmd.StdinPipe())), json.NewDecoder(must(cmd.StdoutPipe()))})
		exitOn(cmd.Start())
	}
	ask(s.processes, command{})
	if size > 1 {
		time.Sleep(2 * time.Second) // until the coordinators know all hosts
	}
	if s.acknowledged == nil {
		s.acknowledged = new(Tally)
		s.require(command{Fill: true})
	}
	s.require(command{Check: s.acknowledged})
}

func (s *side) require(c command) {
	t := s.processes[0].ask(c)
	if t.Error != "" {
		exitOn(errors.New(s.name + ": " + t.Error))
	}
}

func ask(processes []*process, c command) Tally {
	return together(len(processes), func(i int) Tally {
		own := c
		own.Remainder, own.Of = i, len(processes)
		return processes[i].ask(own)
	})
}

// serverCPU has the microseconds of each of the server's processes, without those of other databases.
func (s *side) serverCPU() map[int]float64 {
	rows, _ := s.admin.Query(context.Background(), `SELECT pid FROM pg_stat_activity WHERE coalesce(datname = $1, true)`, s.name)
	all := map[int]float64{}
	for _, pid := range must(pgx.CollectRows(rows, pgx.RowTo[int])) {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if f := strings.Fields(string(text)); len(f) > 14 {
			all[pid] = 1e4 * float64(must(strconv.Atoi(f[13]))+must(strconv.Atoi(f[14])))
		}
	}
	return all
}

func (s *side) meters() Counts {
	var statements, wal, buffers float64
	// The server counts the work of a portal twice: for its statement, and for the command that runs it.
	exitOn(s.admin.QueryRow(context.Background(), `SELECT sum(calls), sum(wal_bytes), sum(shared_blks_hit + shared_blks_read) FROM pg_stat_statements
		WHERE dbid = (SELECT oid FROM pg_database WHERE datname = $1) AND query !~ '^\s*(FETCH|MOVE) ALL IN '`, s.name).Scan(&statements, &wal, &buffers))
	c := ask(s.processes, command{}).Counts
	c["statements"], c["wal"], c["buffers"] = statements, wal, buffers
	return c
}

// drain waits until no durable message is due, and returns how long that has taken.
func (s *side) drain() (took time.Duration) {
	for began := time.Now(); !s.sql; took = time.Since(began) {
		var due bool
		exitOn(s.db.QueryRow(context.Background(), `SELECT count(*) > 0 FROM troupe.inbox_messages WHERE due = 0`).Scan(&due))
		if !due {
			break
		}
		if took > time.Minute {
			exitOn(errors.New(s.name + ": messages are still due after a minute"))
		}
		time.Sleep(10 * time.Millisecond)
	}
	return took
}

// round includes the time and the cost of the messages that its operations have left.
func (s *side) round(d time.Duration, profile string) Tally {
	before, cpu := s.meters(), s.serverCPU()
	t := ask(s.processes, command{For: d, Profile: profile})
	s.acknowledged.add(Tally{Counts: t.Counts, Facts: t.Facts})
	d += s.drain()
	for pid, now := range s.serverCPU() {
		t.Counts["postgres"] += now - cpu[pid]
	}
	t.Counts.add(s.meters(), 1)
	t.Counts.add(before, -1)
	t.Counts["seconds"] = d.Seconds()
	return t
}

// warmUp counts work instead of time, so that a slow side has started as many shards and entities as a fast one.
func (s *side) warmUp() {
	for done := 0; done < *warmUp; {
		t := s.round(time.Second, "")
		if t.Counts["done"] == 0 {
			exitOn(errors.New(s.name + ": the warm-up makes no progress: " + t.Error))
		}
		done += int(t.Counts["done"])
	}
}

// crash kills the node that has initiated the most, in the middle of a round. The terminals are on the others, so each outcome is known.
func (s *side) crash() Tally {
	busy := map[*process]float64{}
	for _, p := range s.processes {
		busy[p] = p.ask(command{}).Counts["executions"]
	}
	slices.SortFunc(s.processes, func(a, b *process) int { return int(busy[b] - busy[a]) })
	time.AfterFunc(*length/2, s.processes[0].kill)
	s.processes = s.processes[1:]
	t := s.round(2**length, "")
	s.require(command{Check: s.acknowledged})
	return t
}
