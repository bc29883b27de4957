package servertest

import (
	"fmt"
	"strings"
	"testing"
)

// Cassandra is a single Cassandra node that syncs its commit log before it acknowledges.
type Cassandra struct {
	*Process
	Address string // host:port for clients
}

// StartCassandra starts an empty server. A read fails beyond 200 tombstones instead of 100,000, so
// that a short test can reach the limit.
func StartCassandra(t testing.TB) *Cassandra {
	t.Helper()
	lib, dir, port := installed(t, "cassandra-5.0.9"), t.TempDir(), freePort(t)
	write(t, dir, "cassandra.yaml", fmt.Sprintf(`partitioner: Murmur3Partitioner
endpoint_snitch: SimpleSnitch
num_tokens: 1
commitlog_sync: batch
paxos_variant: v2
auto_snapshot: false
tombstone_failure_threshold: 200
listen_address: 127.0.0.1
rpc_address: 127.0.0.1
native_transport_port: %d
storage_port: %[2]d
seed_provider: [{class_name: org.apache.cassandra.locator.SimpleSeedProvider, parameters: [{seeds: "127.0.0.1:%[2]d"}]}]
`, port, freePort(t)))
	write(t, dir, "logback.xml", `<configuration><appender name="out" class="ch.qos.logback.core.ConsoleAppender">
<encoder><pattern>%msg%n</pattern></encoder></appender><root level="WARN"><appender-ref ref="out"/></root></configuration>`)
	args := []string{
		lib + "/java", "-Xmx768m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-javaagent:" + lib + "/jamm-0.4.0.jar", "-cp", lib + "/*",
		"-Dcassandra.config=file://" + dir + "/cassandra.yaml", "-Dlogback.configurationFile=logback.xml",
		"-Dcassandra.storagedir=data", "-Dcassandra-foreground=yes", "-Dcassandra.skip_wait_for_gossip_to_settle=0",
	}
	for name := range strings.FieldsSeq(`java.io java.nio java.lang java.lang.reflect java.util java.util.concurrent
		java.util.concurrent.atomic sun.nio.ch jdk.internal.misc jdk.internal.ref`) {
		args = append(args, "--add-opens=java.base/"+name+"=ALL-UNNAMED")
	}
	args = append(args, "org.apache.cassandra.service.CassandraDaemon")
	return &Cassandra{start(t, dir, listening(port), args...), loopback(port)}
}
