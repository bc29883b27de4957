package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
	"github.com/troupe-go/troupe/manage"
)

type memberOperation struct {
	name, short, warning, result string
	// reached reports whether the operation is complete. If nil, it is once the member is removed.
	reached func(manage.NodeOverview) bool
}

var memberOperations = []memberOperation{
	{name: "drain", short: "Move all shards off a member", result: "is drained", reached: func(n manage.NodeOverview) bool {
		return shardsKnown(n) && len(placements(n)) == 0
	}},
	{name: "resume", short: "Let a drained member host shards again", result: "accepts shards", reached: func(n manage.NodeOverview) bool { return !n.Drained }},
	{name: "leave", short: "Remove a member gracefully", warning: "The node will hand off its shards and stop."},
	{name: "down", short: "Remove a member without a handoff", warning: "The node's in-memory state and messages will be lost. If it is unreachable, stop its process first."},
}

const forceWarning = "All unreachable members of the node's data center must have stopped, including any that have joined behind a partition and " +
	"are not listed. Otherwise entities can run twice. Nodes that only wait to join may keep running."

// progress describes how far an operation that began at the given time has come.
func (op memberOperation) progress(target manage.NodeOverview, began time.Time, o manage.Overview) (string, progress) {
	i := slices.IndexFunc(o.Nodes, func(n manage.NodeOverview) bool { return n.Address == target.Address && n.UID == target.UID })
	downed := i >= 0 && o.Nodes[i].Status == "Down" || slices.ContainsFunc(o.Timeline, func(e adminjson.TimelineEntry) bool {
		return e.Removed == target.Address && e.Warning && e.At.After(began)
	})
	switch {
	case downed && op.name != "down":
		return target.Address + " was downed; shards that it did not hand off recover as after a crash", failed
	case i < 0:
		return target.Address + " was removed", succeeded
	case op.reached != nil && op.reached(o.Nodes[i]):
		return target.Address + " " + op.result, succeeded
	case op.name == "resume":
		return target.Address + " is still drained", pending
	case op.name == "down" || !shardsKnown(o.Nodes[i]):
		return target.Address + " is " + o.Nodes[i].Status, pending
	}
	state := fmt.Sprintf("%s is %s; shards left: %d", target.Address, o.Nodes[i].Status, len(placements(o.Nodes[i])))
	if typ := strandedType(o.Nodes[i], o); op.name == "drain" && typ != "" {
		state += "; no other member can host " + typ + ", so resume or add one"
	}
	return state, pending
}

// progressOfSelf interprets an error from the node that is also the operation's target.
func (op memberOperation) progressOfSelf(target manage.NodeOverview, err error) (string, progress) {
	stopped, answered := errors.AsType[*stoppedError](err)
	switch {
	case answered && stopped.left:
		return target.Address + " has left", succeeded
	case answered && op.name == "down":
		return target.Address + " has stopped", succeeded
	case answered:
		return target.Address + " stopped without a complete handoff: " + stopped.reason, failed
	case op.reached != nil || errors.Is(err, context.DeadlineExceeded):
		return err.Error(), pending
	}
	return target.Address + " accepted the request and no longer answers; another node can confirm its removal", succeeded
}

// strandedType returns a type of which n hosts shards that no other member could take, if any.
func strandedType(n manage.NodeOverview, o manage.Overview) string {
	for _, t := range n.Types {
		if len(t.Shards) > 0 && !slices.ContainsFunc(o.Nodes, func(other manage.NodeOverview) bool {
			hasType := slices.ContainsFunc(other.Types, func(u manage.TypeOverview) bool { return u.Name == t.Name })
			return other.Address != n.Address && !other.Drained && (hasType || !shardsKnown(other))
		}) {
			return t.Name
		}
	}
	return ""
}

func findMember(ctx context.Context, a *app, name string) (manage.Overview, manage.NodeOverview, error) {
	o, err := a.overview(ctx)
	if err != nil {
		return o, manage.NodeOverview{}, err
	}
	for _, n := range o.Nodes {
		if qualified := o.Cluster + "@" + n.Address; name == n.Address || name == qualified || strings.HasSuffix(name, "://"+qualified) {
			return o, n, nil
		}
	}
	return o, manage.NodeOverview{}, fmt.Errorf("unknown member %q: the cluster has %s", name, strings.Join(addresses(o), ", "))
}

func memberCommand(a *app, op memberOperation) *cobra.Command {
	var force bool
	cmd := command(op.name+" NODE", op.short, cobra.ExactArgs(1), func(ctx context.Context, args []string) error {
		before, target, err := findMember(ctx, a, args[0])
		if err != nil {
			return err
		}
		name := before.Cluster + "@" + target.Address
		operation, warning := op.name, op.warning
		if force {
			operation, warning = "force-down", forceWarning
		}
		if err := a.confirm(ctx, op.name+" "+name, warning); err != nil {
			return err
		}
		if err := a.authorized(ctx, http.MethodPut, "/cluster/members/"+url.PathEscape(name), url.Values{"operation": {operation}}, new(message)); err != nil {
			return err
		}
		return await(ctx, a, func(ctx context.Context) (string, progress) {
			o, err := a.overview(ctx)
			switch {
			case err == nil:
				return op.progress(target, before.At, o)
			case target.Address == before.Self && ctx.Err() == nil:
				return op.progressOfSelf(target, err)
			}
			return err.Error(), pending
		})
	}, a.nodeNames)
	if op.name == "down" {
		cmd.Flags().BoolVar(&force, "force", false, "down a member of a data center in which all members are paused or have stopped")
	}
	return cmd
}

func moveCommand(a *app) *cobra.Command {
	var release bool
	check := func(cmd *cobra.Command, args []string) error {
		if release {
			return cobra.ExactArgs(2)(cmd, args)
		}
		return cobra.ExactArgs(3)(cmd, args)
	}
	cmd := command("move TYPE SHARD {NODE | --release}", "Move a shard to a member and pin it there", check, func(ctx context.Context, args []string) error {
		path, name := "/cluster/shards/"+url.PathEscape(args[0])+"/"+url.PathEscape(args[1]), "shard "+args[1]+" of "+args[0]
		if release {
			return change(ctx, a, path, "release")
		}
		before, to, err := findMember(ctx, a, args[2])
		if err != nil {
			return err
		}
		if err := a.authorized(ctx, http.MethodPut, path, url.Values{"operation": {"move"}, "to": {to.Address}}, new(message)); err != nil {
			return err
		}
		isShard := func(s placedShard) bool { return s.Type == args[0] && s.Shard == args[1] }
		if !slices.ContainsFunc(placements(before.Nodes...), isShard) {
			return a.done(name + " is pinned to " + to.Address + "; it has no known host, and starts there when a message needs it")
		}
		return await(ctx, a, func(ctx context.Context) (string, progress) {
			o, err := a.overview(ctx)
			if err != nil {
				return err.Error(), pending
			}
			for _, s := range placements(o.Nodes...) {
				if isShard(s) && s.Node == to.Address {
					return name + " is on " + s.Node, succeeded
				} else if isShard(s) {
					return name + " is on " + s.Node, pending
				}
			}
			return name + " has no host yet", pending
		})
	}, a.typeNames, nil, a.nodeNames)
	cmd.Flags().BoolVar(&release, "release", false, "unpin the shard and let the cluster place it")
	return cmd
}

// change requests an operation and prints the response.
func change(ctx context.Context, a *app, path, operation string) error {
	return printAnswer(ctx, a, http.MethodPut, path, url.Values{"operation": {operation}})
}

// printAnswer sends a request with the token, and prints the message of the response.
func printAnswer(ctx context.Context, a *app, method, path string, form url.Values) error {
	var m message
	if err := a.authorized(ctx, method, path, form, &m); err != nil {
		return err
	}
	return a.done(m.Message)
}

type progress int

const (
	pending progress = iota
	succeeded
	failed
)

// await polls until an operation is done, and prints each new state as progress.
func await(ctx context.Context, a *app, poll func(context.Context) (string, progress)) error {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	for previous := ""; ctx.Err() == nil; wake.Sleep(ctx, 500*time.Millisecond) {
		state, p := poll(ctx)
		switch {
		case p == succeeded:
			return a.done(state)
		case p == failed:
			return errors.New(state)
		case state != previous && ctx.Err() == nil:
			a.note("%s", state)
		}
		previous = state
	}
	return fmt.Errorf(`stopped waiting, but the operation continues (see "troupe why"): %w`, ctx.Err())
}
