package gateway_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/workflow"
)

type User struct{ Tenant, Name string }

func (u User) CallerName() string { return entity.JoinID(u.Tenant, u.Name) }

var sessions = map[string]User{"Bearer a": {"acme", "ann"}, "Bearer b": {"acme", "bob"}}

func authenticate(r *http.Request, _ gateway.Call) (User, error) {
	user, ok := sessions[r.Header.Get("Authorization")]
	if !ok {
		return User{}, gateway.ErrUnauthenticated
	} else if user.Tenant != r.PathValue("tenant") {
		return User{}, fmt.Errorf("%s belongs to another tenant", user.Name)
	}
	return user, nil
}

type Chat struct{ Posts map[string]int }

var (
	Chats = entity.Stored[Chat]("chat")
	Say   = entity.Method(Chats, "say", entity.NeedsCaller(func(chat *Chat, c entity.Ctx, user User, text string) (string, error) {
		if chat.Posts == nil {
			chat.Posts = map[string]int{}
		}
		chat.Posts[user.Name]++
		return fmt.Sprintf("%s in %s: %s", user.Name, c.ID(), text), nil
	}))
	MyPosts = entity.CallerView(Chats, "my-posts", func(chat *Chat, user User, _ entity.None) (int, error) {
		return chat.Posts[user.Name], nil
	})
)

// serve prints the response to a request. headers has names and values in turn.
func serve(api *gateway.API, verb, path, body string, headers ...string) {
	request, response := httptest.NewRequest(verb, path, strings.NewReader(body)), httptest.NewRecorder()
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	api.ServeHTTP(response, request)
	fmt.Println(strings.Join(strings.Fields(fmt.Sprint(response.Code, " ", response.Header().Get("Location"), " ", response.Body)), " "))
}

func ExampleAuthenticated() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()

	api := gateway.Authenticated(authenticate)
	gateway.Post(api, "/tenants/{tenant}/chats/{id}/say", Chats, Say)
	gateway.Get(api, "/tenants/{tenant}/chats/{id}/my-posts", Chats, MyPosts, gateway.Reauthorize())
	ctx, err := entity.Join(context.Background(), sandbox, entity.Sharding{}, Chats, api)
	check(err)

	for _, token := range []string{"Bearer a", "Bearer a", "Bearer b"} {
		serve(api, "POST", "/tenants/acme/chats/news/say", `"hello"`, "Authorization", token, "Idempotency-Key", "1")
	}
	serve(api, "GET", "/tenants/acme/chats/news/my-posts", "", "Authorization", "Bearer a")
	serve(api, "GET", "/tenants/other/chats/news/my-posts", "", "Authorization", "Bearer a")

	ctx, err = entity.WithCaller(ctx, User{"acme", "bot"})
	check(err)
	fmt.Println(Say(ctx, Chats, entity.JoinID("acme", "news"), "welcome"))
	// Output:
	// 200 "ann in acme/news: hello"
	// 200 "ann in acme/news: hello"
	// 200 "bob in acme/news: hello"
	// 200 1
	// 403 {"title":"Forbidden","status":403,"code":"forbidden","detail":"the request is not allowed"}
	// bot in acme/news: welcome <nil>
}

func ExampleRun() {
	answered := workflow.NewSignal[string]("answered")
	survey := workflow.New("survey", func(w workflow.Ctx, question string) (string, error) {
		answer, err := answered.Wait(w, "answer", entity.Forever)
		return question + " " + answer, err
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	surveys, err := survey.In(sandbox)
	check(err)

	api := gateway.New(gateway.AllowAll)
	gateway.Status(api, "/surveys/{id}", surveys, func(run workflow.Run, _ string) workflow.Status { return run.Status })
	gateway.Run(api, "/surveys/{id}", surveys)
	gateway.Cancel(api, "/surveys/{id}/cancel", surveys)
	gateway.SignalOrStart(api, "/surveys/{id}/answer", surveys, answered, func(string) string { return "Tea?" })

	serve(api, "POST", "/surveys/1/answer", `"Yes."`)
	serve(api, "POST", "/surveys/1", `"Tea?"`)
	serve(api, "POST", "/surveys/2", `"Coffee?"`, "Prefer", "respond-async")
	serve(api, "POST", "/surveys/2/cancel", "")
	serve(api, "POST", "/surveys/2", `"Coffee?"`)
	// Output:
	// 202 /surveys/1 {}
	// 200 "Tea? Yes."
	// 202 /surveys/2 {}
	// 202 {}
	// 409 {"title":"Conflict","status":409,"code":"run-cancelled","detail":"the run was cancelled"}
}

func ExampleAllowUnknownFields() {
	type Payment struct {
		Customer string `json:"customer"`
		Cents    int64  `json:"cents"`
	}
	ledgers := entity.Stored[int64]("ledger")
	paid := entity.Method(ledgers, "paid", func(sum *int64, c entity.Ctx, p Payment) (string, error) {
		*sum += p.Cents
		return fmt.Sprint(c.ID(), " has paid ", *sum), nil
	})
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	client, err := ledgers.In(sandbox)
	check(err)

	api := gateway.New(gateway.AllowAll) // a real one checks the sender's signature
	gateway.Post(api, "/hooks/payments", client, paid, gateway.AllowUnknownFields(),
		gateway.IDFrom(func(_ *http.Request, p Payment) string { return p.Customer }))

	serve(api, "POST", "/hooks/payments", `{"customer":"ann","cents":250,"card":{"brand":"visa"}}`)
	// Output: 200 "ann has paid 250"
}
