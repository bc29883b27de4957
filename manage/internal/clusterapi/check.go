package clusterapi

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/troupe-go/troupe/internal/basics/errtree"
)

// A Check is a manage.Check, which documents it.
type Check struct {
	Name string
	Ask  func(context.Context) error
}

// checks are the application's checks of one probe.
type checks struct {
	list  []*asked
	limit time.Duration
}

// An asked check runs at most once at a time, so that one that hangs costs one goroutine however
// often it is probed. place holds a token while it runs.
type asked struct {
	Check
	place chan struct{}
}

func newChecks(list []Check, limit time.Duration) checks {
	c := checks{limit: limit}
	for _, check := range list {
		c.list = append(c.list, &asked{check, make(chan struct{}, 1)})
	}
	return c
}

// ask runs all checks at once, and returns a line for each that has failed, in the order of the
// list.
func (c checks) ask(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	problems := make([]error, len(c.list))
	var all sync.WaitGroup
	for i, check := range c.list {
		all.Go(func() { problems[i] = check.ask(ctx, c.limit) })
	}
	all.Wait()
	var failed []string
	for i, err := range problems {
		if err != nil {
			failed = append(failed, fmt.Sprintf("Health Check Failed: Check [%s]: %v", c.list[i].Name, err))
		}
	}
	return failed
}

// ask runs the check once an earlier run has returned, and waits until ctx ends at most. limit is
// only for the error's text.
func (a *asked) ask(ctx context.Context, limit time.Duration) error {
	select {
	case a.place <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("an earlier check has been running for more than %v", limit)
	}
	answer := make(chan error, 1)
	go func() { // It may outlive this probe. The next one then waits for its place.
		defer func() { <-a.place }()
		answer <- a.answer(ctx)
	}()
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return fmt.Errorf("no answer within %v", limit)
	}
}

// answer calls the check. A panic fails the check, and not the process.
func (a *asked) answer(ctx context.Context) (err error) {
	defer errtree.Catch(&err)
	return a.Ask(ctx)
}
