package quic_test

import (
	"context"
	"errors"
	"flag"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/peerlink"
	"github.com/troupe-go/troupe/internal/testing/linktest"
	"github.com/troupe-go/troupe/transport"
	"github.com/troupe-go/troupe/transport/certtest"
	"github.com/troupe-go/troupe/transport/quic"
	"github.com/troupe-go/troupe/transport/transporttest"
)

var eachSecurity = flag.Bool("each-security", false, "run the suite with each kind of link security alone")

type security = func(*transport.Config)

func plain(*transport.Config) {}

func secret(s transport.Secret) security {
	return func(c *transport.Config) { c.Secret = s + " is the shared secret" }
}

func certificate(f certtest.Files) security {
	return func(c *transport.Config) { c.TLS = &transport.TLS{CertFile: f.Cert, KeyFile: f.Key, CAFile: f.CA} }
}

func secured(s security) transport.Transport {
	return linktest.Secured{Transport: quic.Transport{}, Secure: s}
}

func open(t *testing.T, uid int64, s security) transport.Endpoint {
	return linktest.Open(t, secured(s), linktest.Config(uid), new(linktest.Recorder))
}

func TestSuite(t *testing.T) {
	files := certtest.NewAuthority(t).Issue(t, "127.0.0.1", "node-2.example")
	modes := map[string]security{"TLSSecret": func(c *transport.Config) { certificate(files)(c); secret("a")(c) }}
	if *eachSecurity {
		modes = map[string]security{"Plain": plain, "Secret": secret("a"), "TLS": certificate(files)}
	}
	for name, s := range modes {
		t.Run(name, func(t *testing.T) { transporttest.Run(t, func(*testing.T) transport.Transport { return secured(s) }) })
	}
}

func TestMismatchedSecurityMakesNoLink(t *testing.T) {
	issue := func() security { return certificate(certtest.NewAuthority(t).Issue(t, "127.0.0.1")) }
	all := []security{plain, secret("a"), secret("b"), issue(), issue()}
	for i, caller := range all {
		for j, callee := range all {
			if i == j {
				continue
			}
			a, b := open(t, 1, caller), open(t, 2, callee)
			if err := a.Send(b.Self(), peerlink.Control, []byte("x")); err != nil {
				t.Fatal(err)
			}
			for began := time.Now(); !a.Stats().Links[0].Mismatch; time.Sleep(time.Millisecond) {
				if a.Stats().LinksUp > 0 || time.Since(began) > 20*time.Second {
					t.Fatalf("%d dials %d: %+v, want a security mismatch", i, j, a.Stats().Links)
				}
			}
			linktest.Kill(t, a)
		}
	}
}

func TestOnlyASuccessorProvesACrash(t *testing.T) {
	a, b := open(t, 1, plain), open(t, 2, plain)
	if err := errors.Join(a.Probe(t.Context(), a.Self()), a.Probe(t.Context(), b.Self())); err != nil {
		t.Fatal(err)
	}
	linktest.Kill(t, b)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := a.Probe(ctx, b.Self()); err == nil || errors.Is(err, peerlink.ErrGone) {
		t.Errorf("Probe of a closed port = %v, want an inconclusive error", err)
	}
	open(t, 3, func(c *transport.Config) { c.Listen = b.Self().Address })
	if err := a.Probe(t.Context(), b.Self()); !errors.Is(err, peerlink.ErrGone) {
		t.Errorf("Probe of a replaced node = %v, want ErrGone", err)
	}
}
