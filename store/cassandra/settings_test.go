//go:build acceptance

package cassandra_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/store/driver"
)

func refusal(t *testing.T, url string) string {
	s, err := cassandra.Open(t.Context(), cassandra.Config{URL: url})
	if err == nil {
		must(0, s.Close())
	}
	return fmt.Sprint(err)
}

func (k keyspace) wrongSettings(t *testing.T) {
	admin, url := k.open(t).Session(), string(k)
	in := func(name string) string { return strings.Replace(url, "/test?replication=1", "/"+name, 1) }
	must(0, admin.Query(`CREATE KEYSPACE volatile WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1} AND durable_writes = false`).Exec())
	must(0, admin.Query(`CREATE KEYSPACE expiring WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}`).Exec())
	must(0, admin.Query(`CREATE TABLE expiring.troupe_records (id text PRIMARY KEY) WITH default_time_to_live = 86400`).Exec())
	for url, want := range map[string]string{
		in("volatile"):                    "durable_writes",
		in("volatile?replication=1"):      "durable_writes",
		in("expiring"):                    "default_time_to_live",
		in("missing"):                     "keyspace missing does not exist",
		url + "&dc=elsewhere":             "dc=elsewhere",
		url + "&dc=datacenter1":           "<nil>",
		url + "&tls=true":                 "ca=FILE",
		"cassandra://127.0.0.1:1/test":    "HOST:PORT",
		in("test?replication=three"):      "replication",
		in("test?tls=true&cert=only.pem"): "cert and key",
	} {
		if got := refusal(t, url); !strings.Contains(got, want) {
			t.Errorf("Open(%s) = %s, want %q", url, got, want)
		}
	}
}

// TestReplicasInTwoDataCenters moves the nodes from one data center to the other, and back when that has failed.
func TestReplicasInTwoDataCenters(t *testing.T) {
	if !*replicas {
		t.Skip("run make cassandra-replicas")
	}
	servers := servertest.CassandraOptions{DataCenters: true}.StartCluster(t, 2)
	url := func(i int, name string) string {
		return fmt.Sprintf("cassandra://%s/%s?replication=1&dc=dc%d", servers[i].Address, name, i)
	}
	expect := func(url, want string) {
		t.Helper()
		if got := refusal(t, url); !strings.Contains(got, want) {
			t.Fatalf("Open(%s) = %s, want %q", url, got, want)
		}
	}
	first := keyspace(url(0, "test")).open(t)
	expect(url(0, "test"), "<nil>")
	expect(url(1, "test"), "dc=dc1 while a running node has dc=dc0")
	expect("cassandra://"+servers[0].Address+"/test", "no dc= while a running node has dc=dc0")

	must(0, first.Session().Query(`CREATE KEYSPACE near WITH replication = {'class': 'NetworkTopologyStrategy', 'dc0': 1}`).Exec())
	keyspace(url(0, "near")).open(t)
	expect("cassandra://"+servers[0].Address+"/near", "<nil>")
	expect(url(1, "near"), "dc=dc1, but the keyspace's replication")

	must(0, first.Close())
	second := keyspace(url(1, "test")).open(t)
	heal := servers[0].Isolate()
	var third *cassandra.Store
	eventually(t, "opening during a partition", nil, func() (failure any) {
		var err error
		third, err = cassandra.Open(t.Context(), cassandra.Config{URL: url(0, "test")})
		return err
	})
	defer third.Close()
	heal()
	eventually(t, "the later store stops", true, func() any {
		return strings.Contains(fmt.Sprint(errorOf(third.Holder(t.Context(), "lease"))), "dc=dc0 while a running node has dc=dc1")
	})
	must(second.Acquire(t.Context(), "lease", "second", driver.MaxTTL))
}
