package main

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/internal/storage/storecopy"
)

func (a *app) copyToCassandra(ctx context.Context, source, target, schema string) error {
	driver, err := moveSource(source, schema)
	if err != nil {
		return err
	}
	from, err := a.openMoveSource(ctx, driver, source, schema)
	if err != nil {
		return err
	}
	defer from.Close()
	log := &moveLog{note: a.note, now: time.Now}
	job := storecopy.Move{From: from, Timeout: a.timeout, Progress: log.progress, Retrying: log.retrying}
	report, err := drivers.Stores["cassandra"].MoveFrom(ctx, target, job)
	if err != nil {
		return err
	}
	if a.json {
		return a.printJSON(report)
	}
	if report.NeedsRelease != "" {
		a.line("only release %s and later ones can open this keyspace", report.NeedsRelease)
	}
	return a.done(fmt.Sprintf("%d rows are copied and verified. Start the nodes on Cassandra, and none with the source as their store. "+
		"If they have read models, SQL steps or an outbox in the source, give them its URL in -sql", report.Rows))
}

func moveSource(url, schema string) (drivers.Store, error) {
	switch {
	case isPostgresURL(url):
		return drivers.Stores["postgres"], nil
	case schema != "":
		return drivers.Store{}, fail(exitUsage, "--schema needs a postgres:// URL")
	}
	return drivers.Stores["sqlite"], checkCopiedFile(url)
}

func (a *app) openMoveSource(ctx context.Context, driver drivers.Store, url, schema string) (storecopy.Reader, error) {
	from, err := driver.OpenReader(ctx, url, schema, a.timeout)
	if err != nil {
		return nil, err
	}
	return loggedReader{from, a.note}, nil
}

// A loggedReader prints a line when a sort fails, because the copy can then take many times as long.
type loggedReader struct {
	storecopy.Reader
	note func(format string, args ...any)
}

func (r loggedReader) Scan(ctx context.Context, s storecopy.Scan, each func(storecopy.Row) error) error {
	s.SortFailed = func(err error) {
		r.note("cannot sort table %s, so it is read through its index, which can be much slower: %v", s.Name, err)
	}
	return r.Reader.Scan(ctx, s, each)
}

// A moveLog prints a line when a step begins, and then at most one of each kind every two seconds.
type moveLog struct {
	note func(format string, args ...any)
	now  func() time.Time

	mu                   sync.Mutex
	began, shown, warned time.Time
}

var moveSteps = []string{storecopy.Checked, storecopy.Copied, storecopy.Verified}

// progress estimates each step from its own rate, since the steps differ too much in speed to predict one from another.
func (l *moveLog) progress(step string, done, total int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, left := l.now(), ""
	switch {
	case done == 1:
		l.began = now
	case now.Sub(l.shown) < 2*time.Second:
		return
	default:
		remaining := float64(now.Sub(l.began)) * float64(total-done+1) / float64(done-1)
		left = fmt.Sprintf(", and this step needs about %v more", time.Duration(remaining).Round(time.Second))
	}
	l.shown = now
	l.note("step %d of %d: %d%% of the rows are %s%s", slices.Index(moveSteps, step)+1, len(moveSteps), 100*(done-1)/total, step, left)
}

func (l *moveLog) retrying(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.now().Sub(l.warned) >= 2*time.Second {
		l.warned = l.now()
		l.note("repeating a request to Cassandra: %v", err)
	}
}
