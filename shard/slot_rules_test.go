package shard

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/shard/internal/host"
	"github.com/troupe-go/troupe/shard/internal/message"
	"github.com/troupe-go/troupe/shard/internal/outbound"
	"github.com/troupe-go/troupe/shard/internal/protocol"
	"github.com/troupe-go/troupe/shard/internal/region"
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
	other := outbound.Destination{Home: troupe.ID{UID: 2}}
	open := func(s *slot) { s.route.Flush(time.Now(), nil) }
	for want, breakRule := range map[string]func(*slot){
		"its running host": func(s *slot) { s.host = nil },
		"epoch": func(s *slot) {
			s.route.SetTarget(outbound.Destination{Home: s.self, Epoch: protocol.Epoch{N: 9}}, false)
		},
		"another node":  func(s *slot) { s.route.SetTarget(other, false) },
		"exactly while": func(s *slot) { s.host.SetDirect(false) },
		"backlog": func(s *slot) {
			s.host = host.New(s.hosts, s, s.host.Config, other.Home)
			s.host.SetDirect(true)
			open(s)
		},
		"is requested": func(s *slot) {
			s.clearRouteLocked()
			s.route.Buffer.Push(message.Message{})
		},
	} {
		w := quietWorld(t)
		s, _ := unplaced(t, w.start(), newLedger(t).declare(&fakeNode{w: w})).slots.numbered(0)
		s.setHost(region.Host{Shard: s.shard}, time.Now())
		s.mu.Lock()
		if got := s.brokenRuleLocked(); got != "" {
			t.Fatalf("an open, hosted shard breaks the rule %q", got)
		}
		breakRule(s)
		if got := s.brokenRuleLocked(); !strings.Contains(got, want) {
			t.Errorf("the broken rule is %q, want one with %q", got, want)
		}
		s.route.TakeQueued()
		s.mu.Unlock()
		w.end()
	}
}
