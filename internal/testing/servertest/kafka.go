package servertest

import (
	"fmt"
	"slices"
	"testing"
)

// StartKafka starts one broker, which is also its cluster's controller, and returns its address.
func StartKafka(t testing.TB) (address string) {
	t.Helper()
	lib, dir := installed(t, "kafka-4.4.0"), t.TempDir()
	address, controller := loopback(freePort(t)), loopback(freePort(t))
	write(t, dir, "server.properties", fmt.Sprintf(`process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://%[1]s,CONTROLLER://%[2]s
advertised.listeners=PLAINTEXT://%[1]s,CONTROLLER://%[2]s
controller.listener.names=CONTROLLER
controller.quorum.voters=1@%[2]s
log.dirs=%[3]s/data
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
`, address, controller, dir))
	java := []string{lib + "/java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", lib + "/*"}
	format := []string{"kafka.tools.StorageTool", "format", "--cluster-id", "troupe-test-cluster-0w", "--config", dir + "/server.properties"}
	if out, err := command(dir, slices.Concat(java, format)...).CombinedOutput(); err != nil {
		t.Fatalf("format Kafka's storage: %v\n%s", err, out)
	}
	start(t, dir, listening(address), append(java, "kafka.Kafka", "server.properties")...)
	return address
}
