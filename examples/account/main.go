// Command account keeps bank accounts as event-sourced entities.
//
//	account          plays a payment and a crash on five nodes in one process
//	account node I   runs one node with an HTTP API
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/examples/internal/nodeapp"
)

const usage = `Usage:
  account                  play a payment and a crash on five nodes
  account node I [flags]   run one node (I from 0 to 99); -help lists the flags`

func main() {
	ctx, stop := troupe.UntilSignal(context.Background(), slog.Default())
	err := run(ctx, os.Args[1:])
	stop()
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "account:", err)
	if errors.As(err, new(nodeapp.UsageError)) {
		os.Exit(2)
	}
	os.Exit(1)
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return play(ctx, os.Stdout)
	}
	if slices.Contains([]string{"help", "-h", "-help", "--help"}, args[len(args)-1]) {
		args = []string{"node", "0", "-help"}
	}
	if len(args) > 1 && args[0] == "node" {
		if i, err := strconv.Atoi(args[1]); err == nil && i >= 0 && i <= 99 {
			o, err := parseNode(i, args[2:])
			if err != nil {
				return err
			}
			return runNode(ctx, o)
		}
	}
	return nodeapp.BadUsage("unknown command %q\n%s", strings.Join(args[:min(2, len(args))], " "), usage)
}
