//go:build full || acceptance

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestALargerPlanStartsTheWaitingTurns(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	s := startNode(t)
	for chat := range 8 {
		s.must(s.chat(ann, chat+1).post("ask", map[string]string{"text": "holdA on"}))
	}
	s.awaitCalls("acme", 5)
	for _, tt := range []struct {
		user      User
		plan, err string
	}{{User{"acme", admin}, "large", "403"}, {User{"globex", billing}, "large", "403"}, {User{"acme", billing}, "huge", "the plans are"}} {
		_, err := s.run(tt.user, "", "plan", "acme", tt.plan)
		if !strings.Contains(fmt.Sprint(err), tt.err) {
			t.Errorf("%v chooses %s: got %v, want %s", tt.user, tt.plan, err, tt.err)
		}
	}
	s.model.mu.Lock()
	s.model.perTenant = 20
	s.model.mu.Unlock()
	_, err := s.run(User{"acme", billing}, "", "plan", "acme", "large")
	s.must(err)
	s.awaitCalls("acme", 8)
	s.model.release("holdA")
}
