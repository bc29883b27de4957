// Command ci runs the project's checks, which lists.go names. Start it through .ci/run.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	printOnly := flag.Bool("list", false, "print the jobs instead of running them")
	forRelease := flag.Bool("release", false, "run the release check instead of CI")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	chosen, err := choose(*forRelease, flag.Args())
	if err == nil && *printOnly {
		for _, j := range chosen.jobs() {
			fmt.Printf("%-22s %s\n", j.name, j.command())
		}
	} else if err == nil {
		err = chosen.run(ctx, os.Stdout, new(runner).run)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
