//go:build full || acceptance

package nodetest

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/transport"
)

func TestWhatCannotWorkIsRefusedAtStart(t *testing.T) {
	var many []string
	for i := range 65 {
		many = append(many, fmt.Sprint("role", i))
	}
	for _, tt := range []struct {
		name string
		cfg  troupe.Config
		want string // in the error; empty: it starts
	}{
		{"a word for a version", troupe.Config{AppVersion: "one"}, "such as 1.2.3"},
		{"a tag for a version", troupe.Config{AppVersion: "v1.10.0"}, `write "1.10.0"`},
		{"four numbers", troupe.Config{AppVersion: "1.2.3.4"}, "such as 1.2.3"},
		{"a port without a host", troupe.Config{Listen: ":25520", Advertise: "n1:0", Insecure: true}, ""},
		{"large frames", troupe.Config{MaxFrame: 100 << 20}, ""},
		{"tiny frames", troupe.Config{MaxFrame: 100}, "Config.MaxFrame 100"},
		{"a queue below a frame", troupe.Config{Queue: 100}, "Config.Queue 100"},
		{"a pre-release", troupe.Config{AppVersion: "1.2.3-rc.1"}, ""},
		{"a date", troupe.Config{AppVersion: "2026-01-31"}, ""},
		{"two roles with a space", troupe.Config{Roles: []string{"a b"}}, "an entry for each"},
		{"two roles with a comma", troupe.Config{Roles: []string{"a,b"}}, "an entry for each"},
		{"a role with signs", troupe.Config{Roles: []string{"gpu:a100/eu.west"}}, ""},
		{"a role that nobody can have", troupe.Config{MinMembersOf: map[string]int{"dc-west": 1}}, "MinMembersOf"},
		{"a long role", troupe.Config{Roles: []string{strings.Repeat("r", 256)}}, "longer than 255"},
		{"a long data center", troupe.Config{DataCenter: strings.Repeat("d", 256)}, "longer than 255"},
		{"many roles", troupe.Config{Roles: many}, "more than 64"},
		{"a seed without a port", troupe.Config{Seeds: []string{"n2:0"}}, "cannot dial n2:0"},
		{"a seed on all interfaces", troupe.Config{Seeds: []string{"0.0.0.0:2552"}}, "cannot dial 0.0.0.0:2552"},
		{"a contact without a port", troupe.Config{Contacts: discover.Static{"n2:0"}}, "cannot dial n2:0"},
	} {
		tt.cfg.Transport, tt.cfg.Log = transport.NewMemory(), slog.New(slog.DiscardHandler)
		n, err := troupe.Start(t.Context(), tt.cfg)
		if err == nil {
			n.Kill()
		}
		if (err == nil) != (tt.want == "") || !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: Start = %v, want %q", tt.name, err, tt.want)
		}
	}
}

func TestAdvertisedPortZeroIsTheBoundOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		n := w.startWith("n1", func(cfg *troupe.Config) { cfg.Advertise = "outside:0" })
		if got := n.ID().Address.String(); got != "outside:2552" {
			t.Errorf("bound to n1:2552 and advertising outside:0, the node is %s, want outside:2552", got)
		}
	})
}
