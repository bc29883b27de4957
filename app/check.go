package app

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/app/internal/precheck"
	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// Check reports whether this build fits the data in c's store, as the flag -check does. Call it before a
// deployment or a rollback. It replays the open workflow runs and some that have ended, loads a sample of each
// entity type, and looks for stored messages and reminders that the build cannot handle. It also compares the
// build's declarations with those that the service's running build has recorded, which finds renamed fields and types.
//
// Check calls start with [Node.Checking] set, on a node that joins no cluster. It migrates and stores
// nothing, executes no step or method, and logs its progress to c.Node.Log.
//
// The report is the document of -check=json. If it has findings, the error describes them. If the check could
// not be completed, there is only an error.
func Check(ctx context.Context, c Config, start StartFunc) (report json.RawMessage, err error) {
	r, err := check(ctx, c, start)
	if err != nil {
		return nil, err
	}
	report, err = json.Marshal(r)
	if len(r.Findings) > 0 {
		err = fmt.Errorf("%w:\n%v", builds.ErrMisfit, r)
	}
	return report, err
}

// printCheck implements -check.
func printCheck(ctx context.Context, c Config, start StartFunc) error {
	r, err := check(ctx, c, start)
	switch {
	case err != nil:
		return err
	case c.check == "json":
		err = json.NewEncoder(os.Stdout).Encode(r)
	default:
		_, err = fmt.Fprintln(os.Stdout, r)
	}
	if len(r.Findings) > 0 {
		return builds.ErrMisfit
	}
	return err
}

func check(ctx context.Context, c Config, start StartFunc) (*precheck.Report, error) {
	if start == nil {
		return nil, errNoStart
	}
	c.Database.noMigrate, c.Node.Transport = true, nil
	p, err := newProcess(c)
	if err != nil {
		return nil, err
	}
	opening, cancel := context.WithTimeout(ctx, openWithin)
	defer cancel()
	if err := p.openStore(opening); err != nil {
		return nil, err
	}
	r, err := p.runCheck(ctx, start)
	return r, errors.Join(err, p.close())
}

// runCheck needs the open store.
func (p *process) runCheck(ctx context.Context, start StartFunc) (*precheck.Report, error) {
	n := &Node{Sharding: p.Sharding, Checking: true, database: cmp.Or(p.SQL, p.Database)}
	options := precheck.Options{Service: p.service, Skip: p.checkSkip, Accept: p.CheckAccept}
	r, err := precheck.Run(ctx, p.Node, options, func(ctx context.Context, node *troupe.Node) error {
		n.Node = node
		ctx = work.WithComponents(ctx, node.Component)
		_, err := start(context.WithValue(ctx, observe.DryRun{}, observe.DryRun{}), n)
		return err
	})
	if err != nil {
		err = fmt.Errorf("the check is incomplete: %w", err)
	}
	return r, errors.Join(err, n.closeSQL())
}

func (s *settings) checkOptions(c *Config) {
	if s.Check != "" {
		s.oneOf("check", string(s.Check), "true", "json", "false")
	}
	if s.Check != "false" {
		c.check = string(s.Check)
	}
	if c.check != "" && s.embedded {
		s.reject("check", "a program that calls app.Embed must call app.Check instead")
	}
	c.checkSkip = strings.Fields(strings.ReplaceAll(s.CheckSkip, ",", " "))
	c.CheckAccept = strings.Fields(strings.ReplaceAll(s.CheckAccept, ",", " "))
}
