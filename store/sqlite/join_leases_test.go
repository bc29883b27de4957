package sqlite

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/troupe-go/troupe/store"
)

func TestAJoinRemovesOnlyTheLeasesOfOldJoins(t *testing.T) {
	s, err := Open(t.Context(), Config{Path: filepath.Join(t.TempDir(), "db")})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	_, err = s.db.ExecContext(t.Context(), `INSERT INTO leases (name, owner, token, boot, until) VALUES
		('troupe.joining/old', 'a', 1, boot(), clock() - ?1), ('own', 'a', 1, boot(), clock() - ?1), ('troupe.joining/recent', 'a', 1, boot(), clock())`,
		time.Hour.Microseconds())
	if err == nil {
		_, err = s.Acquire(t.Context(), "troupe.joining/new", "a", time.Second)
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]store.Token{"troupe.joining/old": 0, "own": 1, "troupe.joining/recent": 1, "troupe.joining/new": 1} {
		if h, err := s.Holder(t.Context(), name); err != nil || h.Token != want {
			t.Errorf("Holder(%q) = %+v, %v; want token %d", name, h, err, want)
		}
	}
}
