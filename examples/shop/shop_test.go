package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestPlay(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	var out strings.Builder
	if err := play(&out); err != nil {
		t.Fatal(err)
	}
	want := `(?s)order-1 is confirmed, and has used 1 payment key. 8 lamps.*order-2 is cancelled.* 8 lamps.*is killed.*order-3 is confirmed, and has used 1 payment key. 6 lamps`
	if !regexp.MustCompile(want).MatchString(out.String()) {
		t.Error(&out)
	}
}

func declines(order string) bool { return strings.HasSuffix(order, "declined") }

// A bank is a payment service.
type bank struct {
	*httptest.Server
	mu       sync.Mutex
	keys     map[string]map[string]int // the attempts under each key, by "action order"
	answered map[string]bool           // with 200
	arrived  []string
}

// newBank starts a bank. If flaky returns true, it has replaced the answer to that attempt.
func newBank(t *testing.T, flaky func(w http.ResponseWriter, what string, attempt int) bool) *bank {
	b := &bank{keys: map[string]map[string]int{}, answered: map[string]bool{}}
	b.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var p payment
		if json.NewDecoder(r.Body).Decode(&p) != nil {
			return // the node was killed, or has followed a redirect
		}
		action, key := r.URL.Path[1:], r.Header.Get("Idempotency-Key")
		what := action + " " + p.Order
		b.mu.Lock()
		if b.keys[what] == nil {
			b.keys[what], b.arrived = map[string]int{}, append(b.arrived, what)
		}
		b.keys[what][key]++
		attempt := b.keys[what][key]
		b.mu.Unlock()
		switch {
		case key == "":
			t.Errorf("%s has no key", what)
		case flaky(w, what, attempt):
		case action == "charge" && declines(p.Order):
			w.WriteHeader(http.StatusPaymentRequired)
		default:
			b.mu.Lock()
			b.answered[what] = true
			b.mu.Unlock()
		}
	}))
	t.Cleanup(b.Close)
	return b
}

// saw returns the number of keys under which an action was tried, and whether it has succeeded.
func (b *bank) saw(action, order string) (keys int, succeeded bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.keys[action+" "+order]), b.answered[action+" "+order]
}

// A customer uses a shop that runs in the test's process.
type customer struct {
	t   *testing.T
	url string
}

func openShop(t *testing.T, flags ...string) customer {
	s := new(shop)
	config, err := s.service().Load(append(flags, "-store", "sqlite:"+filepath.Join(t.TempDir(), "db"),
		"-http", "127.0.0.1:0", "-manage", "127.0.0.1:0", "-listen", "127.0.0.1:0"), nil)
	if err != nil {
		t.Fatal(err)
	}
	config.Node.Log = slog.New(slog.DiscardHandler)
	url, done := make(chan string), make(chan error, 1)
	go func() {
		done <- app.Run(t.Context(), config, func(ctx context.Context, n *app.Node) (http.Handler, error) {
			err := n.WhenUp(ctx)
			url <- n.URL
			if err != nil {
				return nil, err
			}
			return s.service().Start(ctx, n)
		})
	}()
	select {
	case err := <-done:
		t.Fatal(err)
	case address := <-url:
		t.Cleanup(func() {
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
		return customer{t, address}
	}
	return customer{}
}

func (c customer) open(request, body, accept string) *http.Response {
	c.t.Helper()
	verb, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(c.t.Context(), verb, c.url+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Header.Set("Accept", accept)
	response, err := (&http.Client{Timeout: time.Minute}).Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	return response
}

func (c customer) want(status int, text, request, body string) {
	c.t.Helper()
	response := c.open(request, body, "")
	defer response.Body.Close()
	if got, _ := io.ReadAll(response.Body); response.StatusCode != status || !strings.Contains(string(got), text) {
		c.t.Errorf("%s %s: got %d %s, want %d %s", request, body, response.StatusCode, got, status, text)
	}
}

// await follows a path until its value is data.
func (c customer) await(path, data string) {
	c.t.Helper()
	response := c.open("GET "+path, "", "text/event-stream")
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if lines.Text() == "data: "+data {
			return
		}
	}
	c.t.Fatalf("%s did not become %s", path, data)
}

const (
	confirmed = `{"status":"confirmed"}`
	cancelled = `{"status":"cancelled"}`
)

func TestOrders(t *testing.T) {
	t.Parallel()
	b := newBank(t, func(http.ResponseWriter, string, int) bool { return false })
	c := openShop(t, "-payments", b.URL+"/")
	c.want(200, `{"available":0}`, "GET /stock/a", "")
	c.want(200, `{"available":10}`, "POST /stock/a/add", `{"count":10}`)
	c.want(200, `{"available":3}`, "POST /stock/b%2Fc/add", `{"count":3}`)
	c.want(404, "", "GET /orders/1", "")
	c.want(404, "", "POST /orders/1/confirm", "")

	c.want(202, "", "POST /orders/1", `{"items":{"a":2,"b/c":1}}`)
	c.want(202, "", "POST /orders/1", `{"items":{"b/c":1,"a":2}}`)
	c.want(409, "", "POST /orders/1", `{"items":{"a":3}}`)
	c.want(200, `{"status":"running"}`, "GET /orders/1", "")
	c.want(202, "", "POST /orders/1/confirm", "")
	c.await("/orders/1", confirmed)
	c.want(202, "", "POST /orders/1", `{"items":{"a":2,"b/c":1}}`)
	c.want(202, "", "POST /orders/1/confirm", "{}")

	for id, items := range map[string]string{"short": `{"a":1,"b/c":3}`, "declined": `{"a":1,"b/c":1}`} {
		c.want(202, "", "POST /orders/"+id, `{"items":`+items+`}`)
		c.await("/orders/"+id, cancelled)
		c.want(202, "", "POST /orders/"+id+"/confirm", "")
		c.want(200, cancelled, "GET /orders/"+id, "")
	}
	c.want(200, `{"available":8}`, "GET /stock/a", "")
	c.want(200, `{"available":2}`, "GET /stock/b%2Fc", "")
	if got := fmt.Sprint(b.answered, len(b.keys)); got != "map[charge 1:true] 2" {
		t.Errorf("the bank has %s: %v", got, b.keys)
	}

	for _, count := range []any{0, -1, 1.5, `"1"`, "null", uint64(math.MaxUint64)} {
		status := map[bool]int{true: 422, false: 400}[count == 0 || count == -1]
		c.want(status, "", "POST /stock/a/add", fmt.Sprintf(`{"count":%v}`, count))
		c.want(status, "", "POST /orders/bad", fmt.Sprintf(`{"items":{"a":%v}}`, count))
	}
	for _, items := range []string{`{}`, `null`, `{"":1}`, `{"` + strings.Repeat("x", maxSKU+1) + `":1}`} {
		c.want(422, "", "POST /orders/bad", `{"items":`+items+`}`)
	}
	c.want(404, "", "GET /orders/bad", "")
	c.want(422, errOverflow.Error(), "POST /stock/a/add", fmt.Sprintf(`{"count":%d}`, int64(math.MaxInt64-8))) // 2 might come back
}

func TestUnclearPaymentsAreRetriedUnderOneKey(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	b := newBank(t, func(w http.ResponseWriter, what string, attempt int) bool {
		switch {
		case attempt == 1:
			panic(http.ErrAbortHandler)
		case attempt == 2 && strings.HasPrefix(what, "charge"):
			w.Header().Set("Location", "/login")
			w.WriteHeader(http.StatusFound)
		case attempt == 2:
			w.WriteHeader(http.StatusPaymentRequired)
		}
		return attempt <= 2
	})
	c := openShop(t, "-payments", b.URL, "-confirm-within", "1ms")
	c.want(200, "", "POST /stock/a/add", `{"count":1}`)
	c.want(202, "", "POST /orders/%22%0A", `{"items":{"a":1}}`)
	c.await("/orders/%22%0A", cancelled)
	c.want(200, `{"available":1}`, "GET /stock/a", "")
	for _, action := range []string{"charge", "refund"} {
		if keys, succeeded := b.saw(action, "\"\n"); keys != 1 || !succeeded {
			t.Errorf("%s: %d keys, succeeded: %t", action, keys, succeeded)
		}
	}
}

func TestBadFlagsAreReportedTogether(t *testing.T) {
	_, err := new(shop).service().Load([]string{"node", "1", "-payments", "localhost:80", "-confirm-within", "0"}, nil)
	if got := fmt.Sprint(err); !strings.Contains(got, "-payments must") || !strings.Contains(got, "-confirm-within must") {
		t.Error(got)
	}
}

func TestACustomersOrdersAreListed(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	c := openShop(t)
	c.want(200, "", "POST /stock/lamp/add", `{"count":1}`)
	for _, order := range [][3]string{{"z", "ann", confirmed}, {"y", "anna", cancelled}, {"x", "ann", cancelled}} {
		c.want(202, "", "POST /orders/"+order[0], `{"items":{"lamp":1},"customer":"`+order[1]+`"}`)
		c.want(202, "", "POST /orders/"+order[0]+"/confirm", "")
		c.await("/orders/"+order[0], order[2])
	}
	got := ""
	for e, err := range client.List[Purchase](t.Context(), client.New(c.url), "/customers/ann/orders?limit=1") {
		if err != nil {
			t.Fatal(err)
		}
		got += e.ID + " " + e.Value.Status + "."
	}
	if got != "z confirmed.x cancelled." {
		t.Errorf("ann has %s", got)
	}
}
