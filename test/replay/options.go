package main

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"time"
)

type options struct {
	first, seeds uint64
	times        int
	duration     time.Duration
	within       time.Duration
	pkg          string
	args         []string // for the test binary
}

func parse(args []string) (options, error) {
	var o options
	flags := flag.NewFlagSet("replay", flag.ContinueOnError)
	flags.Uint64Var(&o.first, "seed", 1, "the first `seed`")
	fresh := flags.Bool("fresh", false, "choose the first seed at random")
	flags.Uint64Var(&o.seeds, "seeds", 1, "the number of seeds")
	flags.DurationVar(&o.duration, "for", 0, "run further seeds until this time has passed")
	flags.IntVar(&o.times, "times", 1, "run each seed this often, and fail unless its traces are equal")
	flags.DurationVar(&o.within, "within", 10*time.Minute, "the timeout of one run")
	flags.Usage = func() {
		fmt.Fprintln(flags.Output(), "replay [flags] package [flags of the test binary]")
		flags.PrintDefaults()
	}
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if flags.NArg() == 0 {
		flags.Usage()
		return o, errors.New("name the package whose tests to run")
	}
	if *fresh {
		o.first = rand.Uint64N(1e9)
	}
	o.pkg, o.args = flags.Arg(0), flags.Args()[1:]
	return o, nil
}

// single reports whether only one seed runs.
func (o options) single() bool { return o.seeds == 1 && o.duration == 0 }

var needsNoQuotes = regexp.MustCompile(`^[\w./,=-]+$`)

// again returns the shell command that repeats a seed.
func (o options) again(seed uint64) string {
	command := fmt.Sprintf("go run ./test/replay -seed %d %s", seed, o.pkg)
	for _, arg := range o.args {
		if !needsNoQuotes.MatchString(arg) {
			arg = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
		}
		command += " " + arg
	}
	return command
}
