package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func joinSince060(node *troupe.Node) []subject {
	check(partner.Join(node, sharding))
	return []subject{
		since{6, patients{must(patientType.Join(node, sharding))}},
		since{6, changedLimit{node, must(partnerCall.Join(node, sharding))}},
	}
}

var (
	patientType = entity.Stored[string]("patient", entity.Codec(cipherCodec{}), entity.StrictFind())
	byEmail     = entity.NewIndex(patientType, "email", func(email *string) ([]entity.IndexKey, string) {
		return []entity.IndexKey{{*email}}, *email
	}).Unique().Hashed([]byte("0123456789abcdef"))
	register = entity.Method(patientType, "register", func(stored *string, _ entity.Ctx, email string) (entity.None, error) {
		*stored = email
		return entity.None{}, nil
	})
)

// patients are encrypted, and have a unique index with hashed keys.
type patients struct{ client *entity.Client[string] }

func emailOf(g int) string { return fmt.Sprintf("ann-%d@example.com", g) }

func (p patients) find(ctx context.Context, email string) (found []string) {
	for e, err := range byEmail.Find(ctx, p.client, entity.IndexQuery{Prefix: entity.IndexKey{email}}) {
		check(err)
		found = append(found, e.ID, e.Value)
	}
	return found
}

func (p patients) leave(ctx context.Context) {
	email := emailOf(*generation)
	equal("patients before the registration", p.find(ctx, email), "[]") // waits for the index
	must(register(ctx, p.client, fmt.Sprint(*generation), email))
}

func (p patients) resume(ctx context.Context, from int) {
	email := emailOf(from)
	equal("patients with "+email, p.find(ctx, email), []any{from, email})
	_, err := register(ctx, p.client, "another", email)
	equal(fmt.Sprintf("a second patient with %s is refused (%v)", email, err), errors.Is(err, entity.ErrDuplicate), true)
}

var (
	partner = entity.NewLimit("partner", entity.PerKey(1))
	// partnerCall makes two steps under one key. They can end only if the limit lets both run at once.
	partnerCall = newWorkflow("partner-call", func(w workflow.Ctx, _ int) (string, error) {
		id := w.ID()
		_, err := workflow.Each(w, "calls", []int{1, 2}, 2, func(w workflow.Ctx, _ int) (string, error) {
			return step(w, "call", func(ctx context.Context) error {
				for len(recorded(id+" call")) < 2 && ctx.Err() == nil {
					time.Sleep(50 * time.Millisecond)
				}
				return ctx.Err()
			}, partner.For(id))
		})
		return "", err
	})
)

// changedLimit is left with a key that is paused and has two permits instead of the declared one.
type changedLimit struct {
	node *troupe.Node
	runs *workflow.Runs[int, string]
}

func (l changedLimit) leave(ctx context.Context) {
	key := fmt.Sprint("tenant-", *generation)
	check(partner.Set(ctx, l.node, key, entity.PerKey(2)))
	check(partner.Pause(ctx, l.node, key))
	check(l.runs.Start(ctx, key, 0))
}

func (l changedLimit) resume(ctx context.Context, from int) {
	key := fmt.Sprint("tenant-", from)
	if from == *generation-1 {
		check(l.runs.Wake(ctx, key))
		time.Sleep(time.Second) // a wrong grant takes milliseconds
		equal("attempts during the pause of "+key, len(recorded(key+" call")), 0)
		check(partner.Resume(ctx, l.node, key))
	}
	must(l.runs.Result(ctx, key))
	equal("attempts of "+key, len(recorded(key+" call")), 2)
}
