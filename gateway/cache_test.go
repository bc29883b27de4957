//go:build full || acceptance

package gateway_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

func TestGetWithACachedClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		client, err := counters.In(sandbox)
		if err != nil {
			t.Fatal(err)
		}
		var denial error
		api := gateway.New(func(*http.Request, gateway.Call) error { return denial })
		gateway.Get(api, "/counters/{id}", client.WithMaxAge(time.Second), current, gateway.Reauthorize())
		gateway.Post(api, "/counters/{id}", client, count)

		wantResponse(t, api, "GET /counters/a", "", 200, "0")
		wantResponse(t, api, "POST /counters/a", "5", 200, "5")
		wantResponse(t, api, "GET /counters/a", "", 200, "5")
		if err := count.Tell(t.Context(), client, "a", 2); err != nil {
			t.Fatal(err)
		}
		wantResponse(t, api, "GET /counters/a", "", 200, "5")
		time.Sleep(2 * time.Second)
		wantResponse(t, api, "GET /counters/a", "", 200, "7")
		denial = gateway.ErrUnauthenticated
		wantResponse(t, api, "GET /counters/a", "", 401, "unauthenticated")
	})
}
