package observe

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/pace"
	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// The kinds of waits that a Journal reports.
const (
	WaitCommit  member.WaitKind = "commit"
	WaitRewound member.WaitKind = "database rewound"
	WaitVacuum  member.WaitKind = "old transaction"
)

const (
	maxBlocked     = 20 // listed by name
	showRewindFor  = 15 * time.Minute
	oldTransaction = 30 * time.Second
)

// A Journal holds what packages persist and projection have noticed about a node's database.
type Journal struct {
	// WatchVacuum lets one entity type poll for old transactions.
	WatchVacuum sync.Once
	// ExpireResults lets one delete the expired results of all.
	ExpireResults sync.Once
	// Chores spaces out the periodic queries that each type makes.
	Chores pace.Chores
	// Jobs measures the background queries.
	Jobs Jobs

	commits Registry[func() []BlockedCommit]

	mu          sync.Mutex
	rewinds     uint64
	rewound     map[string]member.Wait
	oldest      string
	oldestBegan time.Time
}

// A BlockedCommit is an entity's write that is overdue.
type BlockedCommit struct {
	Type, Entity string
	Others       int // entities that wait for the same batch
	Since        time.Time
	Err          error // nil if the database has not answered
}

// Cause returns the database's error, shortened and printable.
func (b BlockedCommit) Cause() string {
	if b.Err == nil {
		return "the database has not answered"
	}
	return printable.Text(b.Err.Error())
}

// AddCommits registers a source of overdue commits. It must not block.
func (j *Journal) AddCommits(source func() []BlockedCommit) {
	j.commits.Add(source)
}

// AllBlocked returns the overdue commits, in any order.
func (j *Journal) AllBlocked() (all []BlockedCommit) {
	for _, source := range j.commits.Sources() {
		all = append(all, source()...)
	}
	return all
}

// Blocked returns the oldest overdue commits, and how many it has left out.
func (j *Journal) Blocked() (oldest []BlockedCommit, more int) {
	oldest = j.AllBlocked()
	sorting.Func(oldest, func(a, b BlockedCommit) int { return a.Since.Compare(b.Since) })
	n := min(len(oldest), maxBlocked)
	return oldest[:n], len(oldest) - n
}

// Rewound records that the database has returned to an earlier state, and the node's reaction.
func (j *Journal) Rewound(reaction string, evidence error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.rewinds++; j.rewound == nil {
		j.rewound = map[string]member.Wait{}
	}
	now := time.Now()
	j.rewound[reaction] = member.Wait{
		What: WaitRewound, Since: now, Until: now.Add(showRewindFor),
		Why: fmt.Sprintf("the database has lost acknowledged commits, so %s: %s", reaction, printable.Text(evidence.Error())),
		Act: "find out what the restore or failover has lost, and rebuild the read models that are kept elsewhere",
	}
}

// Rewinds counts the calls of Rewound.
func (j *Journal) Rewinds() uint64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.rewinds
}

// SetOldestTransaction records the transaction that holds back vacuum. name is empty for none.
func (j *Journal) SetOldestTransaction(name string, began time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.oldest, j.oldestBegan = name, began
}

// OldestTransaction returns the age of that transaction, or 0.
func (j *Journal) OldestTransaction() time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.oldest == "" {
		return 0
	}
	return time.Since(j.oldestBegan)
}

// Waits returns the journal's entries of /why.
func (j *Journal) Waits() (waits []member.Wait) {
	blocked, more := j.Blocked()
	for _, b := range blocked {
		waits = append(waits, b.Wait())
	}
	if more > 0 {
		waits = append(waits, member.Wait{What: WaitCommit, Why: fmt.Sprintf("%d more commits are overdue", more)})
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, reaction := range sorting.Keys(j.rewound) {
		if w := j.rewound[reaction]; time.Now().Before(w.Until) {
			waits = append(waits, w)
		}
	}
	if j.oldest != "" && time.Since(j.oldestBegan) > oldTransaction {
		waits = append(waits, member.Wait{
			What: WaitVacuum, Since: j.oldestBegan,
			Why: "the database cannot vacuum, and its tables grow, because of " + printable.Text(j.oldest),
			Act: "end that transaction, unless it is a backup that will finish",
		})
	}
	return waits
}

// Wait describes the commit for /why.
func (b BlockedCommit) Wait() member.Wait {
	who := b.Type + " " + printable.Quote(b.Entity)
	if b.Others > 0 {
		who += fmt.Sprintf(" and %d other entities", b.Others)
	}
	act := "remove the lock or other cause in the database"
	if b.Err == nil || errors.Is(b.Err, context.DeadlineExceeded) { // the database has named no cause
		act = "check that the database answers and is not overloaded"
	}
	return member.Wait{
		About: member.About{Type: b.Type, ID: idOfKey(b.Entity), Held: b.Others + 1},
		What:  WaitCommit, Since: b.Since, Why: "the commit of " + who + " is not done: " + b.Cause(),
		Act: act + "; the write is retried until it succeeds",
	}
}
