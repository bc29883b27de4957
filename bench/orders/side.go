package main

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

func (p *process) ask(c command) (t tally) {
	exitOn(errors.Join(p.in.Encode(c), p.out.Decode(&t)))
	return t
}

func (p *process) kill() { _, _ = p.Process.Kill(), p.Wait() }

// A side is one implementation with its own database.
type side struct {
	name, url    string
	port         int
	processes    []*process
	acknowledged counts // nil until it is filled
	admin        *pgx.Conn
}

// restart kills all processes, so the check that follows reads what is stored.
func (s *side) restart(size int) {
	for _, p := range s.processes {
		p.kill()
	}
	s.processes = nil
	if isSQL(s.name) {
		size = 1
	}
	for i := range size {
		cmd := exec.Command(must(os.Executable()), "-worker", s.name, "-url", s.url, "-nodes", fmt.Sprint(size),
			"-port", fmt.Sprint(s.port+i), "-warehouses", fmt.Sprint(warehouses))
		cmd.Stderr = os.Stderr
		s.processes = append(s.processes, &process{cmd, json.NewEncoder(must(cmd.StdinPipe())), json.NewDecoder(must(cmd.StdoutPipe()))})
		exitOn(cmd.Start())
	}
	ask(s.processes, command{})
	if size > 1 {
		time.Sleep(2 * time.Second) // until the coordinators know all hosts
	}
	if s.acknowledged == nil {
		s.acknowledged = counts{}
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

func ask(processes []*process, c command) (sum tally) {
	all := make([]tally, len(processes))
	_ = each(len(all), len(all), func(i int) error {
		own := c
		own.Remainder, own.Of = i, len(all)
		all[i] = processes[i].ask(own)
		return nil
	})
	for _, t := range all {
		sum.add(t)
	}
	return sum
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

func (s *side) meters() counts {
	var statements, wal, buffers float64
	exitOn(s.admin.QueryRow(context.Background(), `SELECT sum(calls), sum(wal_bytes), sum(shared_blks_hit + shared_blks_read) FROM pg_stat_statements(false)
		WHERE dbid = (SELECT oid FROM pg_database WHERE datname = $1)`, s.name).Scan(&statements, &wal, &buffers))
	c := ask(s.processes, command{}).Counts
	c["statements"], c["wal"], c["buffers"] = statements, wal, buffers
	return c
}

func (s *side) round(d time.Duration, profile string) tally {
	before, cpu := s.meters(), s.serverCPU()
	t := ask(s.processes, command{For: d, Profile: profile})
	s.acknowledged.add(t.Counts, 1)
	for pid, now := range s.serverCPU() {
		t.Counts["postgres"] += now - cpu[pid]
	}
	t.Counts.add(s.meters(), 1)
	t.Counts.add(before, -1)
	t.Counts["seconds"] = d.Seconds()
	return t
}

// crash kills the node that has initiated the most, in the middle of a round. The terminals are on the others, so each outcome is known.
func (s *side) crash() tally {
	busy := map[*process]float64{}
	for _, p := range s.processes {
		busy[p] = p.ask(command{}).Counts["executions new-order"]
	}
	slices.SortFunc(s.processes, func(a, b *process) int { return int(busy[b] - busy[a]) })
	time.AfterFunc(*length/2, s.processes[0].kill)
	s.processes = s.processes[1:]
	t := s.round(2**length, "")
	s.require(command{Check: s.acknowledged})
	return t
}
