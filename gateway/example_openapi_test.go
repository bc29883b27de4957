package gateway_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

type Priority string

func (Priority) Enum() []Priority { return []Priority{"low", "high"} }

type Change struct {
	Title    *string   `json:"title,omitempty" jsonschema:"minLength=1,maxLength=80"`
	Priority *Priority `json:"priority,omitempty"`
	Labels   []string  `json:"labels,omitempty" jsonschema:"Replaces all labels."`
}

type Ticket struct {
	Labels []string `json:"labels"`
}

var (
	Tickets = entity.Stored[Ticket]("ticket")
	Update  = entity.Method(Tickets, "update", func(t *Ticket, _ entity.Ctx, c Change) (Ticket, error) {
		if c.Labels != nil {
			t.Labels = c.Labels
		}
		return *t, nil
	})
)

func Example_validation() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	tickets, err := Tickets.In(sandbox)
	check(err)
	api := gateway.New(gateway.AllowAll)
	gateway.Patch(api, "/tickets/{id}", tickets, Update)

	for _, body := range []string{`{"labels":["bug"]}`, `{}`, `{"labels":[]}`, `{"title":""}`, `{"priority":"urgent"}`} {
		w := httptest.NewRecorder()
		api.ServeHTTP(w, httptest.NewRequest(http.MethodPatch, "/tickets/1", strings.NewReader(body)))
		fmt.Print(w.Body)
	}
	// Output:
	// {"labels":["bug"]}
	// {"labels":["bug"]}
	// {"labels":[]}
	// {"title":"Bad Request","status":400,"code":"invalid","detail":"at /title: expected at least 1 characters, not 0"}
	// {"title":"Bad Request","status":400,"code":"invalid","detail":"at /priority: expected one of [\"low\",\"high\"]"}
}

func ExampleName() {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	tickets, err := Tickets.In(sandbox)
	check(err)

	api := gateway.New(authorize)
	api.Title, api.Version = "Tickets", "2"
	api.Security = []gateway.SecurityScheme{gateway.BearerAuth()}
	gateway.Patch(api, "/tickets/{id}", tickets, Update, gateway.Name("updateTicket"), gateway.Summary("Changes the given fields."))

	w := httptest.NewRecorder()
	api.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/openapi.json", nil))
	var document struct {
		Paths map[string]struct {
			Patch struct{ OperationID, Security any }
		}
		Components struct{ Schemas struct{ Priority any } }
	}
	check(json.Unmarshal(w.Body.Bytes(), &document))
	fmt.Println(document.Paths["/tickets/{id}"].Patch)
	fmt.Println(document.Components.Schemas.Priority)
	// Output:
	// {updateTicket [map[bearerAuth:[]]]}
	// map[enum:[low high] type:string]
}
