package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"syscall"
	"time"
)

var (
	rounds   = flag.Int("rounds", 3, "number of interleaved rounds")
	limit    = flag.Duration("limit", 15*time.Minute, "start no further round that would end after this time")
	duration = flag.Duration("for", 2*time.Second, "length of each measurement")
	only     = flag.String("only", "", "regular expression that selects rows")
	release  = flag.String("release", "0.13.0", "version or commit to compare with; empty for none")
	usePekko = flag.Bool("pekko", true, "compare with Pekko")
	with     = flag.String("with", "", "in place of the table, run this package with the server's -url; further arguments go to it")
	settings = flag.String("settings", "", "of the server, as NAME=VALUE with spaces between them")
	steady   = flag.Duration("steady", 0, "in place of the table, run durable -steady for this long; further arguments go to it")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	if *with != "" {
		return runWith(ctx, *with)
	}
	end := time.Now().Add(*limit)
	selected, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "speed")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if *steady > 0 {
		*release = ""
	}
	if err := build(ctx, dir); err != nil {
		return err
	}
	db, err := startServer(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	b := &bench{dir: dir, db: db}
	if *steady > 0 {
		return b.steady(ctx, *steady, flag.Args())
	}
	defer b.stopPekko()
	rows := slices.DeleteFunc(table(), func(r row) bool { return !selected.MatchString(r.name) })
	results := b.measureAll(ctx, rows, end)
	printTable(rows, results)
	printFigures(rows, results)
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		fmt.Printf("\nload average: %s", load)
	}
	if b.failures > 0 {
		return fmt.Errorf("%d measurements failed", b.failures)
	}
	return ctx.Err()
}

// The directories of the programs that build makes.
const current, released = "current", "released"

// build compiles the benchmarks of this tree and those of the release. Each has its own copy of them,
// because they use the contract of a store, which may change between releases.
func build(ctx context.Context, dir string) error {
	const script = `
cd bench
go build -o "$1/current/" ./durable ./messages
[ -n "$2" ] || exit 0
../.ci/released "$2" "$1/source"
cd "$1/source/bench"
go build -trimpath -o "$1/released/" ./durable ./messages`
	if out, err := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script, "build", dir, *release).CombinedOutput(); err != nil {
		return fmt.Errorf("build the benchmarks: %w\n%s", err, out)
	}
	return nil
}

func runWith(ctx context.Context, program string) error {
	db, err := startServer(ctx)
	if err != nil {
		return err
	}
	defer db.stop()
	cmd := exec.CommandContext(ctx, "go", append([]string{"run", program, "-url", db.url}, flag.Args()...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}
