package inbox

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"sync"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store"
)

// maxFormerMembers is how many members an auditRecord keeps beyond the present ones.
const maxFormerMembers = 64

// An auditRecord is the stored result of the cluster's audits. Its invariant is that each program in Passed has
// found no problem since the set of the members' programs last changed.
type auditRecord struct {
	Members  []auditedMember // oldest first, with some that have left
	Programs []string        // of the members, sorted
	Passed   []string
	Types    []string // that had messages at the last audit
}

type auditedMember struct {
	UID     int64
	Program string
}

// enter returns the record with a node's program, given the UIDs of the members and of those that were just removed.
// One that has left without an entry counts as another program.
func (r auditRecord) enter(self auditedMember, members, removed []int64) auditRecord {
	next := auditRecord{Types: r.Types}
	for i, m := range r.Members {
		isRecent := len(r.Members)-i <= len(members)+maxFormerMembers
		if m == self || m.UID != self.UID && (isRecent || slices.Contains(members, m.UID)) {
			next.Members = append(next.Members, m)
		}
	}
	if !slices.Contains(next.Members, self) {
		next.Members = append(next.Members, self)
	}
	for _, m := range next.Members {
		if m == self || slices.Contains(members, m.UID) {
			next.Programs = append(next.Programs, m.Program)
		}
	}
	sorting.Ascending(next.Programs)
	next.Programs = slices.Compact(next.Programs)
	if slices.Equal(next.Programs, r.Programs) && !slices.ContainsFunc(removed, r.lacks) {
		next.Passed = r.Passed
	}
	return next
}

func (r auditRecord) lacks(uid int64) bool {
	return !slices.ContainsFunc(r.Members, func(m auditedMember) bool { return m.UID == uid })
}

// updateAuditRecord stores a change, and repeats it a few times if other nodes store theirs first.
func updateAuditRecord(p *jobs.Pass, change func(auditRecord) auditRecord) (next auditRecord, err error) {
	checkpoint := jobs.Checkpoint{Key: "audit"}
	for range 8 {
		var stored auditRecord
		err = checkpoint.Load(p, &stored)
		next = change(stored)
		if err == nil && !reflect.DeepEqual(next, stored) {
			err = checkpoint.Save(p, next)
		}
		if !errors.Is(err, store.ErrConflict) {
			break
		}
	}
	return next, err
}

// programOf identifies what a node can handle: its executable, and the types and methods that it has declared.
func programOf(s *Service) string {
	declared := map[string]any{}
	for typ := range s.queues.Range {
		declared[typ.(string)], _ = s.audit.methods.Load(typ)
	}
	sum := sha256.Sum256(fmt.Append(nil, executableDigest(), declared)) // fmt sorts the keys
	return fmt.Sprintf("%x", sum[:12])
}

// executableDigest is random if the executable cannot be read, so that it matches no other.
var executableDigest = sync.OnceValue(func() string {
	path, _ := os.Executable() // Open fails without one
	file, err := os.Open(path)
	if err != nil {
		return rand.Text()
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return rand.Text()
	}
	return string(sum.Sum(nil))
})
