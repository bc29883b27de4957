package sqlite

import (
	"path/filepath"
	"testing"
	"time"
)

// The last connection writes the WAL into the file when it closes, which would disturb a copy.
func TestCloseWaitsForAConnectionThatIsInUse(t *testing.T) {
	s, err := Open(t.Context(), Config{Path: filepath.Join(t.TempDir(), "db")})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := s.db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(100*time.Millisecond, func() { _ = conn.Close() })
	err = s.Close()
	if open := s.db.Stats().OpenConnections; err != nil || open != 0 {
		t.Errorf("Close has returned %v with %d open connections, want none", err, open)
	}
}
