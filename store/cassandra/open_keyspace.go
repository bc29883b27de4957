package cassandra

import (
	"context"
	"errors"
	"fmt"
	"strings"

	gocql "github.com/apache/cassandra-gocql-driver/v2"
)

// keyspaceSettings are those of the keyspace that safety depends on.
type keyspaceSettings struct {
	durable     bool
	replication map[string]string
}

// readKeyspace returns gocql.ErrNotFound if the keyspace does not exist.
func readKeyspace(ctx context.Context, db *database) (k keyspaceSettings, err error) {
	err = db.Session.Query(`SELECT durable_writes, replication FROM system_schema.keyspaces WHERE keyspace_name = ?`, db.Keyspace).
		ScanContext(ctx, &k.durable, &k.replication)
	return k, err
}

// dataCenters returns those that have replicas, or nil if the strategy does not name them.
func (k keyspaceSettings) dataCenters() (names []string) {
	if !strings.HasSuffix(k.replication["class"], "NetworkTopologyStrategy") {
		return nil
	}
	for name, replicas := range k.replication {
		if name != "class" && replicas != "0" {
			names = append(names, name)
		}
	}
	return names
}

// checkKeyspace refuses the settings of an existing keyspace that lose acknowledged writes.
func checkKeyspace(ctx context.Context, db *database, set settings) error {
	k, err := readKeyspace(ctx, db)
	switch {
	case errors.Is(err, gocql.ErrNotFound) && set.replication == 0:
		return fmt.Errorf("the keyspace %s does not exist: correct the URL's path, or create it with replication=N in the URL", db.Keyspace)
	case errors.Is(err, gocql.ErrNotFound):
		return nil
	case err != nil:
		return fmt.Errorf("read the settings of the keyspace: %w", err)
	case !k.durable:
		return fmt.Errorf("durable_writes is false, so a crash loses acknowledged events and fencing epochs: "+
			"run ALTER KEYSPACE %s WITH durable_writes = true", db.Keyspace)
	case set.dataCenter != "" && k.dataCenters() != nil && (k.replication[set.dataCenter] == "" || k.replication[set.dataCenter] == "0"):
		return fmt.Errorf("the URL has dc=%s, but the keyspace's replication has replicas only in %v", set.dataCenter, k.dataCenters())
	}
	return checkTables(ctx, db)
}

func checkTables(ctx context.Context, db *database) error {
	it := db.Session.Query(`SELECT table_name, default_time_to_live FROM system_schema.tables WHERE keyspace_name = ?`, db.Keyspace).IterContext(ctx)
	var table string
	var refusal error
	for ttl := 0; refusal == nil && it.Scan(&table, &ttl); {
		if ttl != 0 && strings.HasPrefix(table, "troupe_") {
			refusal = fmt.Errorf("default_time_to_live is %d, so stored data would expire: run ALTER TABLE %s.%s WITH default_time_to_live = 0",
				ttl, db.Keyspace, table)
		}
	}
	return errors.Join(refusal, it.Close())
}

// connectionAdvice names the settings that a failed connection may come from. The driver reports the cause only
// as text.
func connectionAdvice(set settings, err error) string {
	has := func(text string) bool { return strings.Contains(err.Error(), text) }
	switch tls := set.cluster.SslOpts != nil; {
	case has("password are incorrect"), has("authentication required"):
		return "check USER:PASSWORD in the URL"
	case has("CA certs"), has("unknown authority"):
		return "check ca=FILE in the URL"
	case has("X509 key pair"):
		return "check cert=FILE and key=FILE in the URL"
	case has("x509:"):
		return "with tls=true, the server's certificate must be valid for its address"
	case has("connection refused"), has("resolve"), has("no such host"):
		return "check HOST:PORT in the URL"
	case set.dataCenter != "" && (errors.Is(err, gocql.ErrNoConnectionsStarted) || has("filtered")):
		return "check that dc=" + set.dataCenter + " in the URL is the data center of its hosts"
	case tls:
		return "check that HOST:PORT in the URL is a port for clients with tls=true, and cert=FILE if the server requires one"
	}
	return "check that HOST:PORT in the URL is a port for clients, and whether it needs tls=true"
}
