package swarm

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"
)

func (sim *simulation) logf(format string, args ...any) {
	if *verbose {
		fmt.Println(time.Now().UTC().Format("04:05.000000"), fmt.Sprintf(format, args...))
	}
}

// A nodeLog is a node's log. It is enabled whether or not it prints, so that printing does not change a run.
type nodeLog struct {
	*simulation
	node int
}

func (nodeLog) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }

func (j nodeLog) WithAttrs([]slog.Attr) slog.Handler { return j }

func (j nodeLog) WithGroup(string) slog.Handler { return j }

func (j nodeLog) Handle(_ context.Context, r slog.Record) error {
	if !*verbose {
		return nil
	}
	text := r.Message
	for a := range r.Attrs {
		text += fmt.Sprintf(" %.300v", a)
	}
	j.logf("n%d %v %s", j.node, r.Level, strings.ReplaceAll(text, "\n", " "))
	return nil
}
