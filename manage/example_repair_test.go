package manage_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
)

type supportAgent string

func (a supportAgent) CallerName() string { return string(a) }

func ExampleOptions_repairs() {
	node, err := troupe.Start(context.Background(), troupe.Config{Store: store.NewMemory(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		panic(err)
	}
	defer node.Kill()
	wallets := entity.Stored[int]("wallet")
	entity.CallerView(wallets, "show", func(n *int, a supportAgent, _ entity.None) (string, error) { return fmt.Sprint(a, " sees ", *n), nil })
	if _, err := wallets.Join(node); err != nil {
		panic(err)
	}
	options := manage.Options{Token: "0123456789abcdef", AllowCalls: true, AllowRepairs: true, RequireToken: true}
	options.Caller = func(ctx context.Context, name string) (context.Context, error) {
		return entity.WithCaller(ctx, supportAgent(name))
	}
	handler, err := manage.Handler(node, options)
	if err != nil {
		panic(err)
	}
	send := func(method, path, body string) {
		request, response := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
		request.Header.Set("Authorization", "Bearer "+options.Token)
		handler.ServeHTTP(response, request)
		fmt.Print(response.Body)
	}
	send("PUT", "/entity/state?type=wallet&id=ann", `{"seq":0,"state":50}`)
	send("PUT", "/entity/state?type=wallet&id=ann", `{"base":50,"state":60,"dryRun":true}`) // the preview of a patch
	send("GET", "/entity/state?type=wallet&id=ann", "")
	send("POST", "/call/as?caller=eve&type=wallet&id=ann&method=show", "")
	send("DELETE", "/entity?type=wallet&id=ann&seq=1", "")
	// Output:
	// {"message":"the state is replaced"}
	// {"seq":1,"state":60,"changes":[{"path":"state","from":"50","to":"60"}]}
	// {"seq":1,"state":50}
	// {"outcome":"succeeded","result":"eve sees 50"}
	// {"message":"erased; dead letters deleted: 0; delayed messages deleted: 0; tasks cancelled: 0","found":true}
}
