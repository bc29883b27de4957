package report

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
)

var (
	errNoReporter  = errors.New("it has no management handler")
	errUnreachable = errors.New("unreachable")
)

// An Answer is what one member has answered. If Err is set, Value is zero.
type Answer[T any] struct {
	Value T
	Err   error
}

// ask sends a request to one member, which may be this node. Its errors are worded for operators.
func ask[T any, Q actor.Request[request, []byte]](ctx context.Context, n *troupe.Node, at troupe.ID, q Q) (answer T, _ error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	data, err := actor.Ask(ctx, troupe.Remote(n, at, reporterName, protocol), q)
	switch {
	case err == nil:
		err = json.Unmarshal(data, &answer)
	case errors.Is(err, troupe.ErrNotServed):
		err = errNoReporter
	case errors.Is(err, troupe.ErrPeerRemoved):
		err = errors.New("it was removed from the cluster")
	case ctx.Err() != nil:
		err = fmt.Errorf("timeout after %v", Timeout)
	}
	return answer, err
}

// askAll sends a request to all members of a view at once, and returns their answers in the same order.
// It does not wait for a member that is known to be unreachable.
func askAll[T any, Q actor.Request[request, []byte]](ctx context.Context, n *troupe.Node, view *troupe.View, q Q) []Answer[T] {
	answers := make([]Answer[T], len(view.Members))
	var asked sync.WaitGroup
	for i, m := range view.Members {
		if m.ID != view.Self && !view.Reachable(m.ID) {
			answers[i].Err = errUnreachable
			continue
		}
		asked.Go(func() { answers[i].Value, answers[i].Err = ask[T](ctx, n, m.ID, q) })
	}
	asked.Wait()
	return answers
}

// Ask returns the report of one member.
func Ask(ctx context.Context, n *troupe.Node, at troupe.ID) (Report, error) {
	return ask[Report](ctx, n, at, reportRequest{})
}

// AskAboutEntity returns what each member of a view knows of one entity. Any of them may run its tasks or steps.
func AskAboutEntity(ctx context.Context, n *troupe.Node, view *troupe.View, typ, id string) []Answer[EntityReport] {
	return askAll[EntityReport](ctx, n, view, entityRequest{Type: typ, ID: []byte(id)})
}

// AskToRetire makes a member join a workflow as retired. refusal is the member's reason if it cannot.
func AskToRetire(ctx context.Context, n *troupe.Node, at troupe.ID, name string, shards int) (refusal string, _ error) {
	return ask[string](ctx, n, at, retireRequest{Name: name, Shards: shards})
}

// AskToEndHanging makes each member of a view end its hanging attempts of a workflow or a task, and
// returns how many each has ended.
func AskToEndHanging(ctx context.Context, n *troupe.Node, view *troupe.View, typ string) []Answer[int] {
	return askAll[int](ctx, n, view, endHangingRequest{Type: typ})
}
