package main

import (
	"context"
	"net/http"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/examples/fleet/page"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/workflow"
)

// A service has the clients of one node.
type service struct {
	rollouts *workflow.Runs[Label, int]
	twins    *entity.Client[Twin]
	sites    *entity.Client[Site]
}

func (s *service) start(ctx context.Context, n *app.Node) (http.Handler, error) {
	err := s.join(ctx, n.Node, n.Sharding)
	if err != nil {
		return nil, err
	}
	err = Publish.Join(n.Node, s.publish)
	if err != nil {
		return nil, err
	}
	return s.routes(), nil
}

func (s *service) join(ctx context.Context, host entity.Host, sharding entity.Sharding) error {
	ctx, err := entity.Join(ctx, host, sharding, Owners, Twins, Sites, Rollout)
	if err != nil {
		return err
	}
	s.twins, s.sites, s.rollouts = Twins.From(ctx), Sites.From(ctx), Rollout.From(ctx)
	return nil
}

func (s *service) routes() http.Handler {
	api := gateway.New(authorize)
	api.Title = "Fleet"
	gateway.Get(api, "/sites/{site}", s.sites, Totals, gateway.Reauthorize())
	gateway.Socket(api, "/sites/{site}/live", s.sites, []entity.Operation[Site]{Totals, Devices, Changed}, gateway.Reauthorize())
	gateway.Get(api, "/sites/{site}/devices/{device}", s.twins, State, gateway.Reauthorize())
	gateway.Post(api, "/sites/{site}/devices/{device}/desired", s.twins, Desire)
	gateway.Socket(api, "/sites/{site}/devices/{device}/live", s.twins, []entity.Operation[Twin]{Desired, Report}, gateway.Reauthorize())
	gateway.Post(api, "/sites/{site}/devices/{device}/serial", s.twins, Register)
	gateway.Post(api, "/sites/{site}/devices/{device}/owner", s.twins, Assign)
	gateway.List(api, "/sites/{site}/devices", s.twins, BySite)
	gateway.List(api, "/sites/{site}/online/{online}", s.twins, ByOnline)
	gateway.List(api, "/serials/{serial}", s.twins, BySerial)
	gateway.Status(api, "/rollouts/{id}", s.rollouts, progressOf, gateway.Reauthorize())
	gateway.Run(api, "/rollouts/{id}", s.rollouts)
	mux := http.NewServeMux()
	mux.Handle("/", api)
	page.Routes(mux)
	return mux
}

// authorize only bounds the names. A real service checks a device's token or an operator's cookie.
func authorize(_ *http.Request, call gateway.Call) error {
	if len(call.ID) > 100 {
		return entity.Error("the name is too long")
	}
	return nil
}
