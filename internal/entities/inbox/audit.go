package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/storage/jobs"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// WaitStoredWork is documented in package deliver.
const WaitStoredWork troupe.WaitKind = "stored work"

const (
	reauditEvery   = 10 * time.Second // at the earliest, while there are findings
	maxFindings    = 64
	maxStoredTypes = 4096
)

// AuditFinds is the audit's entry in [jobs.Unchecked].
const AuditFinds = "stored work without code"

// An audit reads all stored messages and reports those that this version of the program cannot
// handle, before they are due. Only a deployment changes that, so it runs when a type is opened and
// when a member is removed. If the [auditRecord] shows no deployment, it reads at most the first messages.
type audit struct {
	service   *Service
	start     sync.Once
	requested atomic.Bool
	types     atomic.Pointer[storedTypes]
	waits     atomic.Pointer[[]troupe.Wait]
	methods   syncmap.Map // by type; see DeclareMethods
}

// DeclareMethods tells the audit the names of a type's methods, which may differ between two starts of one executable.
func (s *Service) DeclareMethods(typ string, names []string) { s.audit.methods.Store(typ, names) }

// storedTypes are the types whose messages one complete audit has seen.
type storedTypes struct {
	names []string
	at    time.Time
}

// StartAudit starts the audit, also on a node that opens no type. It can be repeated.
func (s *Service) StartAudit() {
	if s.link.node == nil || s.contacts != nil {
		return
	}
	s.audit.start.Do(func() {
		s.observed.Reporters.Add(s.audit.report)
		s.audit.request()
		go s.audit.run()
	})
}

// StoredTypes returns the sorted types that had messages or reminders at the last audit, open on this
// node or not, and when that audit ended.
func (s *Service) StoredTypes() (names []string, at time.Time) {
	if types := s.audit.types.Load(); types != nil {
		return types.names, types.at
	}
	return nil, time.Time{}
}

// A finding is a group of messages with the same problem.
type finding struct {
	typ, problem string
	undeclared   *UndeclaredError // nil for another problem
	count        int
	first        driver.Message // without data
}

func (a *audit) request() { a.requested.Store(true) }

func (a *audit) report() []troupe.Wait {
	if waits := a.waits.Load(); waits != nil {
		return *waits
	}
	return nil
}

func (a *audit) run() {
	var findings []finding
	var scanned time.Time
	var members, removed []int64
	var rows int
	jobs.Job{Name: "stored_work", Finds: AuditFinds, Every: scanEvery, Rest: 19}.Run(a.service.node, func(p *jobs.Pass) {
		before := members
		members = nil
		for _, m := range a.service.link.node.View().Members {
			members = append(members, m.UID)
		}
		removed = append(removed, slices.DeleteFunc(before, func(uid int64) bool { return slices.Contains(members, uid) })...)
		isRequested := (a.requested.Load() || len(removed) > 0) && time.Since(scanned) >= reauditEvery
		isOutdated := len(findings) > 0 && time.Since(scanned) >= jobs.Interval(rows, reauditEvery, time.Hour)
		if isRequested || isOutdated {
			isNew := a.requested.Swap(false)
			sample := jobs.FewRows
			if !isNew && len(findings) == 0 && rows >= jobs.FewRows {
				sample = 0 // after a removal, the record alone says whether anything has changed
			}
			result, err := a.check(p, sample, members, removed)
			if result.complete {
				findings = result.findings
				a.types.Store(&storedTypes{result.types, time.Now()})
			}
			if err == nil || driver.Refused(err) && !errors.Is(err, store.ErrConflict) {
				removed = nil
			} else {
				a.request()
			}
			scanned = time.Now()
			if sample > 0 || p.Rows > 0 {
				rows = p.Rows
			}
		}
		a.publish(findings)
	})
}

// check audits a sample of the first messages, and the others unless this program has passed. The result can be complete
// although the record could not be stored.
func (a *audit) check(p *jobs.Pass, sample int, members, removed []int64) (auditResult, error) {
	self := auditedMember{a.service.node.ID().UID, programOf(a.service)}
	result, err := a.scan(p, sample)
	if err != nil {
		return result, err
	}
	record, err := updateAuditRecord(p, func(r auditRecord) auditRecord { return r.enter(self, members, removed) })
	hasPassed := len(result.findings) == 0 && slices.Contains(record.Passed, self.Program)
	switch {
	case err != nil || result.complete:
	case hasPassed:
		return auditResult{types: record.Types, complete: true}, nil
	default:
		result, err = a.scan(p, math.MaxInt)
	}
	if err != nil || hasPassed || len(result.findings) > 0 {
		return result, err
	}
	_, _ = updateAuditRecord(p, func(r auditRecord) auditRecord { // without it, the next node audits again
		if slices.Equal(r.Programs, record.Programs) && !slices.Contains(r.Passed, self.Program) {
			r.Passed, r.Types = append(r.Passed, self.Program), result.types
		}
		return r
	})
	return result, nil
}

type auditResult struct {
	findings []finding
	types    []string
	complete bool // it covers all messages
}

// scan checks up to limit messages, in the order of their due times.
func (a *audit) scan(p *jobs.Pass, limit int) (r auditResult, _ error) {
	s, types, tasks := a.service, map[string]bool{}, orphanedTasks{}
	for after := (driver.Position{}); limit > 0 && !r.complete; {
		page, err := s.page(p, "audit", func(ctx context.Context) ([]driver.Message, error) {
			return s.db.Messages(ctx, s.cluster, after, min(limit, driver.MaxPage))
		})
		if err != nil {
			return r, err
		}
		for _, m := range page {
			if len(types) < maxStoredTypes {
				types[m.Type] = true
			}
			lacksType, err := s.Check(&m)
			r.findings = addFinding(r.findings, m, err)
			if lacksType {
				tasks.add(s, m)
			}
			after = m.Position
		}
		limit, r.complete = limit-len(page), len(page) == 0
	}
	r.findings, r.types = append(r.findings, tasks.findings()...), sorting.Keys(types)
	return r, nil
}

// Check reports whether this node lacks a stored message's type, or else why it cannot handle the message.
func (s *Service) Check(m *driver.Message) (lacksType bool, _ error) {
	q := s.queue(m.Type)
	if q == nil || m.Due == parked {
		return q == nil, nil
	}
	return false, q.host.Check(m)
}

func addFinding(findings []finding, m driver.Message, err error) []finding {
	if err == nil {
		return findings
	}
	problem := fmt.Sprintf("%.300v", err)
	if i := slices.IndexFunc(findings, func(f finding) bool { return f.typ == m.Type && f.problem == problem }); i >= 0 {
		findings[i].count++
	} else if len(findings) < maxFindings {
		undeclared, _ := errors.AsType[*UndeclaredError](err)
		m.Data = nil
		findings = append(findings, finding{m.Type, problem, undeclared, 1, m})
	}
	return findings
}

func (a *audit) publish(findings []finding) {
	var waits []troupe.Wait
	for _, f := range findings {
		what, act := "this node cannot handle", "give this node the time zone, package or types that they need; repeating reminders then resume"
		if f.undeclared != nil {
			if a.service.peers.mayDeclare(f.typ, f.undeclared.Name) {
				continue
			}
			what, act = "no node declares the method of", "declare the method again, or its name as an alias; or cancel the reminders at /reminders, and discard the messages once they are dead letters"
		}
		if f.undeclared == errNoTask {
			waits = append(waits, f.taskWait())
			continue
		}
		due := time.UnixMicro(cmp.Or(Scheduled(&f.first), f.first.Sent)).UTC().Format(time.RFC3339)
		about := member.About{Type: f.typ, ID: f.first.Entity, Held: f.count}
		waits = append(waits, troupe.Wait{What: WaitStoredWork, About: about, Act: act, Why: fmt.Sprintf(
			"%s %d stored messages or reminders of type %q; the first is for %.80q and due at %s: %s", what, f.count, f.typ, f.first.Entity, due, f.problem)})
	}
	for i := len(a.report()); i < len(waits); i++ {
		a.service.node.Log().Warn("stored work cannot be handled", slog.String("error", waits[i].Why))
	}
	a.waits.Store(&waits)
}
