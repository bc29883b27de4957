package main

import (
	"context"
	"net/http"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/examples/agent/model"
	"github.com/troupe-go/troupe/examples/agent/page"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/workflow"
)

// start joins the declarations, and lists the routes.
func (s *settings) start(ctx context.Context, n *app.Node) (http.Handler, error) {
	if err := joinDatabase(ctx, n, s.sql); err != nil {
		return nil, err
	}
	if s.model.URL == "" {
		s.model.URL = model.StartStandIn(n.Done())
	}
	entity.Provide(n.Node, s.model)
	ctx, err := entity.Join(ctx, n.Node, n.Sharding, ModelCalls, Tokens, Tenants, Turns, Chats, Deletions)
	if err != nil {
		return nil, err
	}
	turns, chats, deletions := Turns.From(ctx), Chats.From(ctx), Deletions.From(ctx)

	api := gateway.Authenticated(s.key.authenticate)
	api.Title = "Agent"
	api.Security = []gateway.SecurityScheme{gateway.BearerAuth(), gateway.CookieAuth(tokenCookie)}
	const chat = "/tenants/{tenant}/users/{user}/chats/{chat}"
	gateway.Get(api, chat, chats, History, gateway.Reauthorize())
	gateway.Post(api, chat+"/ask", chats, Ask, gateway.IgnoreAsync()) // a stored call could outlive its tenant
	gateway.Post(api, chat+"/decide", chats, Decide)
	gateway.Post(api, chat+"/stop", chats, Stop)
	gateway.Stream(api, chat+"/turns/{turn}/tokens", turns, Tokens, gateway.Reauthorize())
	gateway.Status(api, "/tenants/{tenant}/delete", deletions, func(run workflow.Run, _ entity.None) workflow.Status { return run.Status }, gateway.Reauthorize())
	gateway.Run(api, "/tenants/{tenant}/delete", deletions)

	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.Handle("POST /tenants/{tenant}/plans/{plan}", s.key.changePlan(n.Node))
	page.Routes(mux)
	return mux, nil
}
