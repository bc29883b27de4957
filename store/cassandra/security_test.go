//go:build acceptance

package cassandra_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/servertest"
	"github.com/troupe-go/troupe/store/cassandra"
	"github.com/troupe-go/troupe/transport/certtest"
)

// A secureServer requires a password, and offers TLS with client certificates.
type secureServer struct {
	keyspace  // as the superuser, without TLS
	server    *servertest.Cassandra
	authority *certtest.Authority
}

func startSecureServer(t *testing.T) secureServer {
	authority := certtest.NewAuthority(t)
	server := servertest.CassandraOptions{TLS: new(authority.Issue(t, "127.0.0.1")), Nodetool: *large}.Start(t)
	k := "cassandra://cassandra:cassandra@" + server.Address + "/test?replication=1"
	eventually(t, "the superuser's login", nil, func() any {
		s, err := cassandra.Open(t.Context(), cassandra.Config{URL: k})
		if err != nil {
			return err
		}
		return s.Close()
	})
	return secureServer{keyspace(k), server, authority}
}

// passwordAndTLS uses a role that can only read and write the keyspace.
func (s secureServer) passwordAndTLS(t *testing.T) {
	admin := s.open(t).Session()
	for _, cql := range []string{
		`CREATE ROLE shop WITH LOGIN = true AND PASSWORD = 'secret@1'`,
		`GRANT SELECT ON KEYSPACE test TO shop`,
		`GRANT MODIFY ON KEYSPACE test TO shop`,
		`GRANT SELECT ON system_views.settings TO shop`,
	} {
		must(0, admin.Query(cql).Exec())
	}
	own, foreign := s.authority.Issue(t, "shop"), certtest.NewAuthority(t).Issue(t, "shop")
	address := func(user, ca string, client certtest.Files) string {
		parameters := url.Values{"tls": {"true"}, "ca": {ca}, "cert": {client.Cert}, "key": {client.Key}}
		return fmt.Sprintf("cassandra://%s%s/test?%s", user, s.server.Address, parameters.Encode())
	}
	const user = "shop:secret%401@"
	f := newFixture(t, keyspace(address(user, own.CA, own)).open(t))
	w := write(f.owner, "a", 0, 1)
	w.Mail = outbox(text("b", "hello"))
	f.commit(w)
	f.equal("inbox and feed", []any{f.inbox("b"), len(f.feed())}, "[hello 1]")
	encrypted := map[any]bool{}
	for _, client := range must(admin.Query(`SELECT ssl_enabled FROM system_views.clients WHERE username = 'shop' ALLOW FILTERING`).Iter().SliceMap()) {
		encrypted[client["ssl_enabled"]] = true
	}
	f.equal("connections with TLS", encrypted, "map[true:true]")

	for _, bad := range []struct{ url, want string }{
		{address("shop:secret2@", own.CA, own), "password are incorrect"},
		{address("shop:secret2@", own.CA, own), "USER:PASSWORD"},
		{address("", own.CA, own), "USER:PASSWORD"},
		{address(user, foreign.CA, own), "ca=FILE"},
		{address(user, own.CA+".missing", own), "ca=FILE"},
		{address(user, own.CA, certtest.Files{Cert: own.Cert, Key: foreign.Key}), "key=FILE"},
		{address(user, own.CA, foreign), "cert=FILE"},
		{address("", own.CA, own), "authentication required"},
		{address(user, foreign.CA, own), "unknown authority"},
		{address(user, own.CA, foreign), "connect to"}, // the server's alert may be lost when it closes
		{address(user, own.CA+".missing", own), "no such file"},
	} {
		_, err := cassandra.Open(t.Context(), cassandra.Config{URL: bad.url})
		if text := fmt.Sprint(err); !strings.Contains(text, bad.want) || strings.Contains(text, "secret") {
			t.Errorf("%s: %v; want %q and no password", bad.url, err, bad.want)
		}
	}
}
