package shard

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/shard/internal/control"
)

// An invariantLog fails its test when a slot logs a broken rule.
type invariantLog struct{ t *testing.T }

func newInvariantLog(t *testing.T) *slog.Logger {
	return slog.New(slog.NewTextHandler(invariantLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func (l invariantLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("invariant violated")) {
		l.t.Errorf("%s", line)
	}
	return len(line), nil
}

func TestEachBrokenRuleOfASlotIsFound(t *testing.T) {
	self, other := troupe.ID{UID: 1}, troupe.ID{UID: 2}
	for want, breakRule := range map[string]func(*slot){
		"the shard's home": func(s *slot) { s.route.target = nil },
		"its running host": func(s *slot) { s.host.ending = true },
		"epoch":            func(s *slot) { s.host.epoch.N++ },
		"another node":     func(s *slot) { s.route.target.home = other },
		"open exactly":     func(s *slot) { s.host.open.Store(false) },
		"backlog":          func(s *slot) { s.host.await = other },
		"is requested": func(s *slot) {
			s.route.clear()
			s.route.buffer.push(message{})
		},
	} {
		s := &slot{r: &router{self: self, control: new(control.Loop)}, host: new(host)}
		s.route.setTarget(&destination{home: self, host: s.host}, false)
		s.route.open()
		if got := s.brokenRuleLocked(); got != "" {
			t.Fatalf("an open, hosted shard breaks the rule %q", got)
		}
		breakRule(s)
		if got := s.brokenRuleLocked(); !strings.Contains(got, want) {
			t.Errorf("the broken rule is %q, want one with %q", got, want)
		}
	}
}
