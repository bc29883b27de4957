package cassandra

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

func TestURL(t *testing.T) {
	s, err := Config{URL: "cassandra://ann:p%40ss@[::1]:9142/shop?host=b&host=c:1&dc=east&tls=true&replication=3\n"}.parse()
	if err != nil {
		t.Fatal(err)
	}
	c := s.cluster
	if auth, _ := c.Authenticator.(gocql.PasswordAuthenticator); auth.Password != "p@ss" || s.keyspace != "shop" || s.replication != 3 ||
		!slices.Equal(c.Hosts, []string{"[::1]:9142", "b", "c:1"}) || c.SerialConsistency != gocql.LocalSerial || c.SslOpts == nil {
		t.Errorf("parsed as %+v, %+v", s, c)
	}
	for _, rest := range []string{
		"", "h", "h:x/k", "a,b/k", `h/k";DROP`, "h/k?replication=0", "h/k?tls=yes", "h/k?password=secret", "h/k?%",
		"h/k?feeds=4", "h/k?feeds=a", "h/k?feeds=a:-1", "h/k?feeds=a:0,b:0", "h/k?feeds=*:0", "h/k?feeds=cart*:4", "h/k?feeds=a:0+b:0", "h/k?feeds=+a:0",
		"h/k?features=some", "h/k?ca=ca.pem", "h/k?tls=true&cert=c.pem",
	} {
		if _, err := (Config{URL: "cassandra://ann:secret@" + rest}).parse(); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v, want an error without the password", rest, err)
		}
	}
	for _, text := range []string{"cassandra://ann:1/k?secret@h/k", "cassandra://h/k?password:secret"} {
		if _, err := Open(t.Context(), Config{URL: text}); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v, want an error without the password", text, err)
		}
	}
	weak := Config{URL: "cassandra://h/k", Configure: func(c *gocql.ClusterConfig) { c.Consistency = gocql.One }}
	if _, err := weak.parse(); err == nil {
		t.Error("consistency ONE was accepted")
	}
}

func TestRetriesKeepTheirConsistency(t *testing.T) {
	downgrading := &gocql.DowngradingConsistencyRetryPolicy{ConsistencyLevelsToTry: []gocql.Consistency{gocql.One}}
	for _, tt := range []struct {
		policy              gocql.RetryPolicy
		idempotent, refused bool
	}{
		{downgrading, true, true},
		{downgrading, false, false}, // the driver never asks it
		{&gocql.SimpleRetryPolicy{NumRetries: 3}, true, false},
		{&gocql.ExponentialBackoffRetryPolicy{NumRetries: 3}, true, false},
		{nil, true, false},
		{struct{ gocql.RetryPolicy }{&gocql.SimpleRetryPolicy{}}, true, false}, // the user's own
	} {
		configure := func(c *gocql.ClusterConfig) { c.RetryPolicy, c.DefaultIdempotence = tt.policy, tt.idempotent }
		_, err := Config{URL: "cassandra://h/k", Configure: configure}.parse()
		if (err != nil) != tt.refused || tt.refused && !strings.Contains(err.Error(), "RetryPolicy") {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}

func TestOpenEndsWithItsContext(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := Open(ctx, Config{URL: "cassandra://" + silent.Addr().String() + "/k"}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Open = %v, want the context's error", err)
	}
}
