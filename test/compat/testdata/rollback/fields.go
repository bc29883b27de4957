package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
)

func init() {
	flag.BoolFunc("fields", "only remove fields that an earlier generation has recorded; see fields.go", func(string) error {
		only = playFields
		return nil
	})
}

type (
	profile struct {
		Visits     int
		Newsletter *bool
	}
	shortProfile struct{ Visits int }
)

// playFields records two types in generation 1, together with a removed field and an accepted finding. Each later
// generation is refused when it drops a field of the first type, and goes on with the second.
func playFields(ctx context.Context, node *troupe.Node) {
	if *generation == 1 {
		visitProfile(ctx, node, "members")
		management = must(manage.Handler(node, manage.Options{Token: token, RequireToken: true}))
		equal("status of the acceptance", request(http.MethodPut, "/findings/accepted?id=2b4b74ca", "").Code, http.StatusOK)
	} else {
		_, err := entity.Stored[shortProfile]("members").Join(node, sharding)
		equal(fmt.Sprintf("the refusal (%v) names the field", err), strings.Contains(fmt.Sprint(err), "Newsletter"), true)
	}
	visitProfile(ctx, node, "guests", entity.Removed("Fax"))
	check(node.Leave(ctx))
}

// visitProfile joins a type and changes one entity, which has a pointer to a zero value.
func visitProfile(ctx context.Context, node *troupe.Node, name string, options ...entity.Option) {
	typ := entity.Stored[profile](name, options...)
	visit := entity.Method(typ, "visit", func(p *profile, _ entity.Ctx, _ entity.None) (profile, error) {
		if p.Visits == 0 {
			p.Newsletter = new(bool)
		}
		p.Visits++
		return *p, nil
	})
	got := must(visit(ctx, must(typ.Join(node, sharding)), "ann", entity.None{}))
	equal("visits of "+name, got.Visits, *generation)
	equal("the choice of the newsletter is stored", got.Newsletter != nil, true)
}
