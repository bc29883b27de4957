package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/store"
)

// WaitStoredWork is documented in package deliver.
const WaitStoredWork troupe.WaitKind = "stored work"

const (
	auditPause     = 19               // times the duration of a page's query
	reauditEvery   = 10 * time.Second // while there are findings
	maxFindings    = 64
	maxStoredTypes = 4096
)

// An audit reads all stored messages and reports those that this version of the program cannot
// handle, before they are due. Only a deployment changes that, so it runs when a type is opened and
// when a member is removed.
type audit struct {
	service   *Service
	start     sync.Once
	requested atomic.Bool
	types     atomic.Pointer[storedTypes]
	waits     atomic.Pointer[[]troupe.Wait]
}

// storedTypes are the types whose messages one complete audit has seen.
type storedTypes struct {
	names []string
	at    time.Time
}

// StartAudit starts the audit, also on a node that opens no type. It can be repeated.
func (s *Service) StartAudit() {
	if s.link.node == nil || s.reminders == nil {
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
	first        store.Message // without data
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
	var members []troupe.Member
	for s := a.service; s.sleep(scanEvery); {
		view := s.link.node.View()
		if slices.ContainsFunc(members, func(m troupe.Member) bool { _, still := view.Member(m.ID); return !still }) {
			a.request()
		}
		members = view.Members
		if (len(findings) > 0 || a.requested.Load()) && time.Since(scanned) >= reauditEvery {
			a.requested.Store(false)
			if found, err := a.scan(); err == nil {
				findings = found
			} else if !store.Refused(err) {
				a.request()
			}
			scanned = time.Now()
		}
		a.publish(findings)
	}
}

func (a *audit) scan() (findings []finding, err error) {
	s, types, tasks := a.service, map[string]bool{}, orphanedTasks{}
	for after := (store.Position{}); ; {
		var page []store.Message
		began := time.Now()
		if err = s.request("audit", func(ctx context.Context) (err error) {
			page, err = s.reminders.Messages(ctx, s.cluster, after, store.MaxPage)
			return err
		}); err != nil {
			return nil, err
		}
		if len(page) == 0 {
			a.types.Store(&storedTypes{slices.Sorted(maps.Keys(types)), time.Now()})
			return append(findings, tasks.findings()...), nil
		}
		for _, m := range page {
			if len(types) < maxStoredTypes {
				types[m.Type] = true
			}
			if q := s.queue(m.Type); q != nil && m.Due != parked {
				findings = addFinding(findings, m, q.host.Check(&m))
			} else if q == nil {
				tasks.add(s, m)
			}
			after = m.Position
		}
		s.sleep(auditPause * time.Since(began))
	}
}

func addFinding(findings []finding, m store.Message, err error) []finding {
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
		waits = append(waits, troupe.Wait{What: WaitStoredWork, Act: act, Why: fmt.Sprintf(
			"%s %d stored messages or reminders of type %q; the first is for %.80q and due at %s: %s", what, f.count, f.typ, f.first.Entity, due, f.problem)})
	}
	for i := len(a.report()); i < len(waits); i++ {
		a.service.node.Log().Warn("stored work cannot be handled", slog.String("error", waits[i].Why))
	}
	a.waits.Store(&waits)
}
