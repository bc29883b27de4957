//go:build full || acceptance

package gateway_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	"github.com/troupe-go/troupe/troupetest"
)

type slot struct {
	Row   *int   `json:"row" jsonschema:"minimum=1"`
	Shade colour `json:"shade"`
	Note  string `json:"note,omitempty"`
}

func (s slot) String() string { return fmt.Sprint(*s.Row, " ", s.Shade, " ", s.Note) }

var (
	shelves   = entity.InMemory[int]("shelf")
	fillSlot  = entity.Method(shelves, "fill", func(_ *int, c entity.Ctx, s slot) (string, error) { return c.ID() + " " + s.String(), nil })
	showSlot  = entity.View(shelves, "show", func(_ *int, s slot) (string, error) { return s.String(), nil })
	showRow   = entity.View(shelves, "row", func(_ *int, row uint8) (uint8, error) { return row, nil })
	nameShelf = entity.Method(shelves, "name", func(_ *int, c entity.Ctx, name string) (string, error) { return c.ID() + " " + name, nil })
	echoLine  = entity.Method(shelves, "echo", func(_ *int, _ entity.Ctx, l Line) (Line, error) { return l, nil })
)

func TestFromPathFillsTheArgument(t *testing.T) {
	onCluster(t, 1, setup{}, func(_ *testing.T, c *troupetest.Cluster[*server]) {
		client, err := shelves.Join(c.Node(0))
		check(err)
		s, row, shade := c.App(0), gateway.FromPath("row"), gateway.FromPath("shade")
		gateway.Put(s.API, "/rows/{row}/shelves/{id}/{shade}", client, fillSlot, row, shade)
		gateway.Get(s.API, "/rows/{row}/shelves/{id}/{shade}", client, showSlot, row, shade, gateway.AuthorizeOnce())
		gateway.Get(s.API, "/shelves/{id}/rows/{row}", client, showRow, row, gateway.AuthorizeOnce())
		gateway.Put(s.API, "/shelves/{id}/names/{name}", client, nameShelf, gateway.FromPath("name"))
		gateway.Post(s.API, "/main/{row}", client, fillSlot, row, gateway.FixedID("main"), gateway.AllowUnknownFields())

		const path = " /rows/2/shelves/a/red"
		for body, want := range map[string]string{"": "", " { } ": "", `{"note":"x"}`: "x", "\uFEFF" + `{"row":2.0,"note":"x"}` + "\n": "x"} {
			s.want(200, `"a 2 red `+want+`"`, "PUT"+path, body)
		}
		for body, detail := range map[string]string{
			`{"row":3}`: `"row" differs`, `{"row":3,"row":2}`: "repeated", `{"Row":3}`: "Row", `null`: "not null", `[]`: "expected object", `{"note":}`: "at byte 9",
		} {
			s.want(400, detail, "PUT"+path, body)
		}
		for values, detail := range map[string]string{
			"0/shelves/a/red": "at least 1", "x/shelves/a/red": "expected integer", "null/shelves/a/red": "expected integer",
			"2/shelves/a/blue": "expected one of", "2/shelves/a/%FF": "UTF-8", `2,%22note%22:%22x%22/shelves/a/red`: "expected integer",
		} {
			s.want(400, detail, "PUT /rows/"+values, "")
		}
		s.want(200, `"2 red x"`, "GET"+path+"?note=x", "")
		s.want(400, "differs", "GET"+path+"?row=3", "")
		s.want(200, `7`, "GET /shelves/a/rows/7", "")
		s.want(400, "does not fit", "GET /shelves/a/rows/300", "")
		s.want(200, `"a b/\"c"`, "PUT /shelves/a/names/b%2F%22c", `{}`)
		s.want(200, `"a 12"`, "PUT /shelves/a/names/12", `"12"`)
		s.want(400, "differs", "PUT /shelves/a/names/b", `"c"`)
		s.want(200, `"main 2 red "`, "POST /main/2", `{"shade":"red","ROW":3}`)

		response := s.open("GET /openapi.json", "")
		defer response.Body.Close()
		data, err := io.ReadAll(response.Body)
		check(err)
		var document struct {
			Paths map[string]map[string]struct{ Parameters, RequestBody json.RawMessage }
		}
		var compact bytes.Buffer
		check(json.Compact(&compact, data))
		check(json.Unmarshal(compact.Bytes(), &document))
		slots := document.Paths["/rows/{row}/shelves/{id}/{shade}"]
		for _, c := range []struct {
			part json.RawMessage
			text string
			want bool
		}{
			{slots["put"].Parameters, `"name":"row","required":true,"schema":{"format":"int64","minimum":1,"type":"integer"}`, true},
			{slots["put"].RequestBody, `"note"`, true},
			{slots["put"].RequestBody, `"row"`, false},
			{slots["get"].Parameters, `"in":"query","name":"row"`, false},
			{document.Paths["/shelves/{id}/names/{name}"]["put"].RequestBody, `content`, false},
		} {
			if bytes.Contains(c.part, []byte(c.text)) != c.want {
				s.t.Errorf("%s has %s: want %v", c.part, c.text, c.want)
			}
		}
	})
}

func TestFromPathRefusesAWildcardWithoutAPlace(t *testing.T) {
	row, x := gateway.FromPath("row"), gateway.FromPath("x")
	for want, add := range map[string]func(*gateway.API){
		"needs a wildcard {row}":      func(a *gateway.API) { gateway.Put(a, "/s/{id}", nil, fillSlot, row) },
		"needs a wildcard for the ID": func(a *gateway.API) { gateway.Put(a, "/s/{row}", nil, fillSlot, row) },
		"twice":                       func(a *gateway.API) { gateway.Put(a, "/s/{id}/{row}", nil, fillSlot, row, row) },
		`JSON name "x"`:               func(a *gateway.API) { gateway.Put(a, "/s/{id}/{x}", nil, fillSlot, x) },
		`JSON name "gears"`:           func(a *gateway.API) { gateway.Put(a, "/s/{id}/{gears}", nil, saveBicycle, gateway.FromPath("gears")) },
		"only one FromPath":           func(a *gateway.API) { gateway.Put(a, "/s/{id}/{row}/{x}", nil, nameShelf, row, x) },
	} {
		if got := panicOf(add); !strings.Contains(got, want) {
			t.Errorf("got the panic %s, want %s", got, want)
		}
	}
}

func FuzzNoBodyOverridesThePath(f *testing.F) {
	box := entity.NewStrictSandbox()
	f.Cleanup(func() { box.Close() })
	client, err := shelves.In(box)
	check(err)
	api := gateway.New(gateway.AllowAll)
	gateway.Put(api, "/s/{id}/{item}", client, echoLine, gateway.FromPath("item"), gateway.AllowUnknownFields())
	f.Add("tea", `{"quantity":1}`)
	f.Add(`a","item":"b`, `{"quantity":1,"ITEM":"milk"} `)
	f.Add("tea", `{"quantity":1,"\u0069tem":"milk"}`)
	f.Fuzz(func(t *testing.T, item, body string) {
		response := httptest.NewRecorder()
		api.ServeHTTP(response, httptest.NewRequest(http.MethodPut, "/s/a/"+url.PathEscape(item), strings.NewReader(body)))
		if response.Code >= http.StatusInternalServerError {
			t.Fatalf("got %d %s", response.Code, response.Body)
		}
		var got Line
		if response.Code == http.StatusOK && (json.Unmarshal(response.Body.Bytes(), &got) != nil || got.Item != item || !utf8.ValidString(item)) {
			t.Errorf("got %s, want the item %q", response.Body, item)
		}
	})
}
