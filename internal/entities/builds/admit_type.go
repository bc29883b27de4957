package builds

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/startup"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// This file applies the rules of ledger_start.go when a node joins a type.

// admitWithin is how long the Join of a durable type waits for the store.
const admitWithin = 30 * time.Second

// A candidate is a declaration that a node is about to join.
type candidate struct {
	Type
	isHost bool
}

// A judgement is the outcome of comparing a candidate with its ledger.
type judgement struct {
	ledger   storedLedger
	applying []Refusal // including the accepted ones
	waived   []Refusal // see ledger.enter
}

// Admit refuses a declaration that lacks a key of its ledger, and otherwise enters it there. Call it before
// the type is joined. The type must then start no entity before the gate of [Recorder.GateOf] opens.
func (r *Recorder) Admit(joined Joined) error {
	if r.store.DB == nil || unrecorded.MatchString(joined.Name) {
		return nil
	}
	t, err := joined.describe()
	if err != nil {
		r.warnUnjudged(err)
		return nil
	}
	observed := observe.Of(r.node)
	hasRole := t.Role == "" || slices.Contains(observed.Roles, t.Role)
	c := candidate{t, hasRole && !observed.Jobs.CallOnly}
	if r.check != nil {
		c.isHost = hasRole && !r.check.isCallOnly
		return r.judgeForCheck(c)
	}
	gate := r.ClosedGate()
	isHeld, err := r.admitPatiently(c, gate != nil)
	if err != nil || !isHeld {
		return err
	}
	return gate.hold(t.Name, func() error {
		_, err := r.admitPatiently(c, false)
		return err
	})
}

// admitPatiently repeats admitOnce while the store is away. A node that stores no entity of the type starts with a warning instead.
func (r *Recorder) admitPatiently(c candidate, mayHold bool) (isHeld bool, err error) {
	needsStore := c.isHost && c.Storage != structure.InMemory
	limit := admitWithin
	// An outage delays a start only once, however many types it joins.
	if failed := r.failedAt.Load(); failed != nil && time.Since(*failed) < joinsShareFor {
		if !needsStore {
			return false, nil
		}
		limit = readWithin
	}
	ctx, cancel := context.WithTimeout(wake.Context(r.node.Done()), limit)
	defer cancel()
	for pause := firstPause; ; pause = timing.Double(pause, time.Second) {
		isHeld, err = r.admitOnce(ctx, c, mayHold)
		isConflict := errors.Is(err, store.ErrConflict) // another node is starting too
		switch {
		case err == nil || errors.Is(err, ErrMisfit):
			return isHeld, err
		case isConflict:
		case !needsStore:
			r.failedAt.Store(new(time.Now()))
			r.warnUnjudged(err)
			return false, nil
		case pause == firstPause:
			r.node.Log().Warn("Join waits for the store", slog.String("type", c.Name), slog.Duration("limit", limit), slog.Any("error", err))
		}
		if driver.Refused(err) && !isConflict || !wake.Sleep(ctx, pause+rand.N(pause)) {
			r.failedAt.Store(new(time.Now()))
			return false, fmt.Errorf("this node cannot compare its declaration with the type's ledger; start it again when the store answers: %w", err)
		}
	}
}

// admitOnce does not enter a changed declaration if mayHold is set, but reports it as held.
func (r *Recorder) admitOnce(ctx context.Context, c candidate, mayHold bool) (isHeld bool, _ error) {
	j, err := r.judge(ctx, c)
	if err != nil {
		return false, err
	}
	if refusals := slices.DeleteFunc(j.applying, func(one Refusal) bool { return one.IsAccepted }); len(refusals) > 0 {
		return false, refusalError(refusals, startup.Of(r.store.DB).File)
	}
	l := j.ledger
	before := l.encode()
	if c.isHost {
		l.enter(c.Type, j.waived, time.Now())
	} else {
		l.seeCaller(c.Type)
	}
	mustWrite := l.differsFrom(before) || c.isHost && l.isNew
	// In a cluster's first deployment, nothing can be refused later on.
	if mustWrite && c.isHost && mayHold && !l.isFirst {
		return true, nil
	}
	if mustWrite {
		err = r.store.writeLedger(ctx, l)
	}
	return false, err
}

func (r *Recorder) judge(ctx context.Context, c candidate) (j judgement, err error) {
	if j.ledger, err = r.readLedger(ctx, c.Name); err != nil {
		return j, err
	}
	refusals := j.ledger.refusals(c.Type, c.isHost)
	if len(refusals) == 0 {
		return j, nil
	}
	u, err := r.usageOf(ctx, c.Name)
	j.applying, j.waived = sift(c.Type, refusals, u)
	return j, err
}

func (r *Recorder) usageOf(ctx context.Context, typ string) (usage, error) {
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	db, cluster := r.store.DB, r.store.Cluster
	nodes, err := db.Live(ctx, cluster)
	// A registration at this node's address is its own, or that of a predecessor that has crashed.
	self := r.node.ID()
	isOther := func(n driver.LiveRunner) bool {
		isOwn := n.Incarnation == self.UID || n.Address == self.Address.String()
		return !isOwn || r.check != nil
	}
	if err != nil || slices.ContainsFunc(nodes, isOther) {
		return isShared, err
	}
	found, err := hasEntities(ctx, db, driver.TypeID{Cluster: cluster, Type: typ})
	if err != nil || found {
		return hasData, err
	}
	work, err := db.Messages(ctx, cluster, driver.Position{}, 1) // each open run has a marker among them
	if err != nil || len(work) > 0 {
		return hasStoredWork, err
	}
	return unused, nil
}

// A check collects the judgements of a node that only checks a build.
type check struct {
	isCallOnly bool
	judgements map[string]judgement // by type; guarded by Recorder.mu
}

// BeginCheck makes [Recorder.Admit] compare with the ledgers in db, without refusing or entering anything.
// Call it before the first Join.
func (r *Recorder) BeginCheck(db store.Store, isCallOnly bool) {
	r.store.DB = db
	r.records = newReader(r.store, allEntries)
	r.check = &check{isCallOnly, map[string]judgement{}}
}

func (r *Recorder) judgeForCheck(c candidate) error {
	j, err := r.judge(wake.Context(r.node.Done()), c)
	if err != nil {
		return fmt.Errorf("read the ledger: %w", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.check.judgements[c.Name] = j
	return nil
}

// CheckedRefusals returns what the joins since [Recorder.BeginCheck] would have been refused for, or have got accepted.
func (r *Recorder) CheckedRefusals() (refusals []Refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, typ := range sorting.Keys(r.check.judgements) {
		refusals = append(refusals, r.check.judgements[typ].applying...)
	}
	return refusals
}

// currentLedger reads the ledger for a [Guard]. A check uses the one that it has read at the Join.
func (r *Recorder) currentLedger(ctx context.Context, typ string) (*ledger, error) {
	if r.check != nil {
		r.mu.Lock()
		j, isJudged := r.check.judgements[typ]
		r.mu.Unlock()
		if isJudged {
			return j.ledger.ledger, nil
		}
	}
	l, err := r.readLedger(ctx, typ)
	return l.ledger, err
}
