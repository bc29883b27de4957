package pgmeter

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// A process is what Linux reports in /proc/PID/stat. It is zero if the process has ended.
type process struct {
	name   string
	parent int
	cpu    time.Duration // including children that have exited
	reaped string        // the part of those children, as reported
}

func readProcess(pid int) (p process) {
	const tick = 10 * time.Millisecond
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return p
	}
	text := string(data)
	end := strings.LastIndexByte(text, ')')
	fields := strings.Fields(text[end+1:]) // from the third on; see proc(5)
	p.name = text[strings.IndexByte(text, '(')+1 : end]
	p.parent, _ = strconv.Atoi(fields[1])
	p.reaped = fields[13] + " " + fields[14]
	for _, field := range fields[11:15] {
		ticks, _ := strconv.Atoi(field)
		p.cpu += time.Duration(ticks) * tick
	}
	return p
}

// Postmaster returns the process ID of the server behind conn, which must run on this Linux machine.
func Postmaster(ctx context.Context, conn *pgx.Conn) (int, error) {
	var pid int
	if err := conn.QueryRow(ctx, `SELECT pg_backend_pid()`).Scan(&pid); err != nil {
		return 0, err
	}
	backend := readProcess(pid)
	if !strings.HasPrefix(backend.name, "post") {
		return 0, fmt.Errorf("backend %d is not in /proc: run PostgreSQL on this machine to measure its CPU time", pid)
	}
	return backend.parent, nil
}

// CPU returns the user and system time of a process and its children, including those that have exited.
func CPU(root int) time.Duration {
	before := readProcess(root)
	total := before.cpu
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if p := readProcess(pid); p.parent == root {
			total += p.cpu
		}
	}
	if readProcess(root).reaped != before.reaped { // a child has exited meanwhile, and all its time may be missing
		return CPU(root)
	}
	return total
}
