package servertest

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/transport/certtest"
)

// Cassandra is a single Cassandra node that writes its commit log before it acknowledges.
type Cassandra struct {
	*Process
	Address string // host:port for clients

	jmxPort int
	index   int
	network *replicaNetwork // nil for a single server
}

// CassandraOptions vary a server.
type CassandraOptions struct {
	// TLS, if set, lets clients with a certificate of the same authority connect with TLS. All clients then
	// need a role and its permissions. The superuser is cassandra, with that password.
	TLS *certtest.Files
	// Production selects the JVM's optimizing compiler, a larger heap and the default limit of tombstones.
	Production bool
	// PaxosV1 selects the server's default instead of v2. So does TROUPE_TEST_PAXOS=v1, for all servers.
	PaxosV1 bool
	// Nodetool opens a port for [Cassandra.Nodetool], on loopback.
	Nodetool bool
	// DataCenters puts each server of a cluster into its own: dc0, dc1 and so on.
	DataCenters bool
	// Env has variables for the server, each as NAME=value. It inherits none.
	Env []string
}

// StartCassandra starts an empty server. A read fails beyond 200 tombstones instead of 100,000, so
// that a short test can reach the limit.
func StartCassandra(t testing.TB) *Cassandra {
	t.Helper()
	return CassandraOptions{}.Start(t)
}

// Start is [StartCassandra] with options.
func (o CassandraOptions) Start(t testing.TB) *Cassandra {
	t.Helper()
	return o.start(t, cassandraNode{host: "127.0.0.1", broadcast: "127.0.0.1", seed: "127.0.0.1", port: freePort(t), storagePort: freePort(t)})
}

// StartCassandraCluster starts n servers on 127.0.0.1, 127.0.0.2 and so on, which needs Linux.
func StartCassandraCluster(t testing.TB, n int) []*Cassandra {
	t.Helper()
	return CassandraOptions{}.StartCluster(t, n)
}

// StartCluster is [StartCassandraCluster] with options.
func (o CassandraOptions) StartCluster(t testing.TB, n int) (servers []*Cassandra) {
	t.Helper()
	port, storagePort := freePort(t), freePort(t)
	network := newReplicaNetwork(t, n, storagePort)
	for i := range n {
		s := o.start(t, cassandraNode{
			dataCenter: fmt.Sprint("dc", i),
			host:       replicaHost(i).String(), broadcast: proxyHost(i).String(), seed: proxyHost(0).String(),
			port: port, storagePort: storagePort, token: math.MaxInt64 / int64(n) * int64(2*i-n+1),
		})
		s.index, s.network = i, network
		servers = append(servers, s)
	}
	for _, s := range servers {
		s.awaitPeers(t, n)
	}
	return servers
}

// Isolate stops all traffic between a cluster's server and the others. Clients still reach it.
func (c *Cassandra) Isolate() (heal func()) {
	c.network.isolated[c.index].Store(true)
	return func() { c.network.isolated[c.index].Store(false) }
}

type cassandraNode struct {
	host, broadcast, seed string
	dataCenter            string
	port, storagePort     int
	token                 int64
}

func (o CassandraOptions) start(t testing.TB, n cassandraNode) *Cassandra {
	t.Helper()
	lib, dir, address := installed(t, "cassandra-5.0.9"), t.TempDir(), fmt.Sprint(n.host, ":", n.port)
	config, args := n.config(), []string{lib + "/java", "-Xms2g", "-Xmx2g"}
	if !o.Production {
		config += "tombstone_failure_threshold: 200\n"
		args = []string{lib + "/java", "-Xmx768m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}
	}
	args = append(args, o.savings(t, n)...)
	if o.TLS != nil {
		config += secureConfig(t, dir, *o.TLS)
		args = append(args, "-Dcassandra.superuser_setup_delay_ms=0", "-Dcassandra.auth_bcrypt_gensalt_log2_rounds=4")
	}
	if !o.PaxosV1 && os.Getenv("TROUPE_TEST_PAXOS") != "v1" {
		config += "paxos_variant: v2\n"
	}
	if o.DataCenters {
		config = strings.Replace(config, "SimpleSnitch", "GossipingPropertyFileSnitch", 1)
		write(t, dir, "rackdc.properties", "rack=r\ndc="+n.dataCenter)
		args = append(args, "-Dcassandra-rackdc.properties=file://"+dir+"/rackdc.properties")
	}
	jmxPort := 0
	if o.Nodetool {
		jmxPort = freePort(t)
		args = append(args, fmt.Sprint("-Dcassandra.jmx.local.port=", jmxPort), "-Djava.rmi.server.hostname=127.0.0.1")
	}
	write(t, dir, "cassandra.yaml", config)
	write(t, dir, "logback.xml", `<configuration><appender name="out" class="ch.qos.logback.core.ConsoleAppender">
<encoder><pattern>%msg%n</pattern></encoder></appender><root level="WARN"><appender-ref ref="out"/></root></configuration>`)
	args = append(args, "-javaagent:"+lib+"/jamm-0.4.0.jar", "-cp", lib+"/*",
		"-Dcassandra.config=file://"+dir+"/cassandra.yaml", "-Dlogback.configurationFile=logback.xml",
		"-Dcassandra.storagedir=data", "-Dcassandra-foreground=yes", "-Dcassandra.skip_wait_for_gossip_to_settle=0")
	args = append(append(args, openedPackages()...), "org.apache.cassandra.service.CassandraDaemon")
	if o.Env != nil {
		args = append(append([]string{"env"}, o.Env...), args...)
	}
	return &Cassandra{Process: start(t, dir, listening(address), args...), Address: address, jmxPort: jmxPort}
}

// savings turns off work that no test observes. A killed server loses nothing without fsync, since the kernel
// has its writes. Benchmarks and clusters keep all of it, because their times are measured.
func (o CassandraOptions) savings(t testing.TB, n cassandraNode) []string {
	if _, benchmark := t.(*testing.B); benchmark || o.Production || n.broadcast != n.host {
		return nil
	}
	return []string{
		"-Xms768m", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
		"-Dcassandra.skip_sync=true",
		"-Dcassandra.approximate_time_precision_ms=20", // a timer that otherwise fires every 2 ms
		fmt.Sprint("-Dorg.apache.cassandra.disable_mbean_registration=", !o.Nodetool),
	}
}

func openedPackages() (args []string) {
	for name := range strings.FieldsSeq(`java.io java.nio java.lang java.lang.reflect java.util java.util.concurrent
		java.util.concurrent.atomic sun.nio.ch jdk.internal.misc jdk.internal.ref`) {
		args = append(args, "--add-opens=java.base/"+name+"=ALL-UNNAMED")
	}
	return append(args, "--add-exports=java.rmi/sun.rmi.registry=ALL-UNNAMED", "--add-exports=java.rmi/sun.rmi.server=ALL-UNNAMED",
		"--add-exports=java.management.rmi/com.sun.jmx.remote.internal.rmi=ALL-UNNAMED")
}

// Nodetool runs a command of that program, and returns its output.
func (c *Cassandra) Nodetool(t testing.TB, arguments ...string) string {
	t.Helper()
	lib := installed(t, "cassandra-5.0.9")
	args := append([]string{lib + "/java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-Duser.home=" + c.dir, "-cp", lib + "/*"}, openedPackages()...)
	args = append(args, "-Dlogback.configurationFile="+c.dir+"/logback.xml", "org.apache.cassandra.tools.NodeTool", "-h", "127.0.0.1", "-p", fmt.Sprint(c.jmxPort))
	out, err := command(c.dir, append(args, arguments...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("nodetool %v: %v\n%s", arguments, err, out)
	}
	return string(out)
}

func (n cassandraNode) config() string {
	config := fmt.Sprintf(`partitioner: Murmur3Partitioner
endpoint_snitch: SimpleSnitch
num_tokens: 1
commitlog_sync: batch
auto_snapshot: false
auto_bootstrap: false
initial_token: %[4]d
listen_address: %[3]s
rpc_address: %[3]s
broadcast_address: %[5]s
native_transport_port: %[1]d
storage_port: %[2]d
seed_provider: [{class_name: org.apache.cassandra.locator.SimpleSeedProvider, parameters: [{seeds: "%[6]s:%[2]d"}]}]
`, n.port, n.storagePort, n.host, n.token, n.broadcast, n.seed)
	if n.broadcast == n.host { // a single server times out only because its machine is busy
		config += "write_request_timeout: 10s\nread_request_timeout: 10s\ncas_contention_timeout: 10s\n"
	}
	return config
}

func secureConfig(t testing.TB, dir string, files certtest.Files) string {
	t.Helper()
	key, err := os.ReadFile(files.Key)
	check(t, err)
	cert, err := os.ReadFile(files.Cert)
	check(t, err)
	write(t, dir, "server.pem", string(key)+string(cert))
	return fmt.Sprintf(`authenticator: PasswordAuthenticator
authorizer: CassandraAuthorizer
client_encryption_options:
  enabled: true
  optional: true
  require_client_auth: true
  ssl_context_factory: {class_name: org.apache.cassandra.security.PEMBasedSslContextFactory}
  keystore: %q
  truststore: %q
`, dir+"/server.pem", files.CA)
}
