//go:build full || acceptance

package nodetest

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/transport/certtest"
)

const serviceName = "shop.prod.svc"

func sharing(f certtest.Files, names ...string) func(*troupe.Config) {
	return func(c *troupe.Config) {
		c.TLS, c.Insecure = &transport.TLS{CertFile: f.Cert, KeyFile: f.Key, CAFile: f.CA, Names: names, NamesOnly: true}, false
	}
}

func TestPodsShareOneCertificate(t *testing.T) {
	onNamedNetwork(t, podNames, func(t *testing.T, w *namedNetwork) {
		nodes := w.startNamed(0, sharing(certtest.NewAuthority(t).Issue(t, serviceName), serviceName))
		w.sees(30*time.Second, nodes, nodes)
	})
}

// The stranger accepts the other node, so only that node's checks keep them apart, in either direction.
func TestASharedNameKeepsOtherCertificatesOut(t *testing.T) {
	for _, otherAuthority := range []bool{false, true} {
		for _, seed := range []string{"n1:2552", "n2:2552"} {
			inWorld(t, func(t *testing.T, w *world) {
				authority := certtest.NewAuthority(t)
				own, other := authority.Issue(t, serviceName), authority.Issue(t, "mail.prod.svc", "n2")
				if otherAuthority {
					other = certtest.NewAuthority(t).Issue(t, serviceName)
					appendFile(t, other.CA, own.CA)
				}
				w.seeds, w.change = []string{seed}, sharing(own, serviceName)
				nodes := []*troupe.Node{w.start("n1")}
				w.change = sharing(other, serviceName, "mail.prod.svc")
				nodes = append(nodes, w.start("n2"))
				time.Sleep(time.Minute)
				if nodes[0].Links().Dials+nodes[1].Links().Dials == 0 {
					t.Error("neither node has dialed the other")
				}
				for _, n := range nodes {
					for _, link := range n.Links().Links {
						if link.State == "up" {
							t.Errorf("with the seed %s and another authority %v, %v has a link to %v", seed, otherAuthority, n.ID(), link.Peer)
						}
					}
				}
			})
		}
	}
}

func appendFile(t *testing.T, to, from string) {
	first, err := os.ReadFile(to)
	second, secondErr := os.ReadFile(from)
	if err := errors.Join(err, secondErr, os.WriteFile(to, append(first, second...), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestASharedCertificateNeedsTheSettingAndAName(t *testing.T) {
	f := certtest.NewAuthority(t).Issue(t, serviceName)
	for want, settings := range map[string]transport.TLS{
		`TLS{Names: []string{"shop.prod.svc"}, NamesOnly: true}, or the flag -tls-shared-name shop.prod.svc`: {Names: []string{serviceName}},
		"NamesOnly needs Names":    {NamesOnly: true},
		"none of Config.TLS.Names": {Names: []string{"mail.prod.svc"}, NamesOnly: true},
	} {
		settings.CertFile, settings.KeyFile, settings.CAFile = f.Cert, f.Key, f.CA
		_, err := troupe.Start(t.Context(), troupe.Config{Listen: "192.0.2.1:2552", Transport: transport.NewMemory(), TLS: &settings})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("Start with %+v = %v, want %q", settings, err, want)
		}
	}
}
