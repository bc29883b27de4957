//go:build full || acceptance

package compat

import (
	"encoding/json"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/wire"
)

type reportRequest struct {
	Measure bool
	Entity  []byte
	Reply   actor.Reply[[]byte]
}

func (m reportRequest) WithReply(r actor.Reply[[]byte]) reportRequest { m.Reply = r; return m }

func TestDashboardReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client, _ := startPair(t, troupe.Config{})
		_, err := manage.Handler(server, manage.Options{})
		check(t, err)
		p := wire.MustProtocol[reportRequest](wire.Request("report", reportRequest{}))
		data, err := actor.Ask(t.Context(), troupe.Remote(client, server.ID(), "troupe.manage", p), reportRequest{})
		check(t, err)
		var report map[string]json.RawMessage
		check(t, json.Unmarshal(data, &report))
		for _, field := range []string{"At", "Drained", "Types", "Waits", "Decisions", "Inbox", "Projections"} {
			if report[field] == nil {
				t.Errorf("%s lacks %s", data, field)
			}
		}
	})
}
