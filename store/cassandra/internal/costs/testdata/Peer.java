import com.typesafe.config.ConfigFactory;
import java.util.*;
import java.util.concurrent.*;
import org.apache.pekko.actor.ActorSystem;
import org.apache.pekko.actor.typed.ActorRef;
import org.apache.pekko.actor.typed.javadsl.Adapter;
import org.apache.pekko.persistence.typed.PersistenceId;
import org.apache.pekko.persistence.typed.javadsl.*;

/**
 * For each line "TAGGED PREFIX N", 64 callers store one event of 100 bytes in each of N entities whose IDs have that
 * prefix. The answer is a line "done". Apart from timeouts, Pekko has its default settings.
 */
public final class Peer extends EventSourcedBehavior<CompletableFuture<Long>, byte[], Long> {
  private final Set<String> tags;

  Peer(String id, Set<String> tags) {
    super(PersistenceId.ofUniqueId(id));
    this.tags = tags;
  }

  @Override public Long emptyState() { return 0L; }
  @Override public Set<String> tagsFor(byte[] event) { return tags; }
  @Override public EventHandler<Long, byte[]> eventHandler() { return (count, event) -> count + 1; }
  @Override public CommandHandler<CompletableFuture<Long>, byte[], Long> commandHandler() {
    return (count, reply) -> Effect().persist(new byte[100]).thenRun((Long after) -> { reply.complete(after); });
  }

  public static void main(String[] args) {
    try {
      serve(args[0]);
    } catch (Exception e) {
      e.printStackTrace();
    }
    Runtime.getRuntime().halt(0);
  }

  static void serve(String address) throws Exception {
    var system = ActorSystem.create("peer", ConfigFactory.parseString("""
        pekko.loglevel = WARNING
        pekko.persistence { journal.plugin = pekko.persistence.cassandra.journal, snapshot-store.plugin = pekko.persistence.cassandra.snapshot }
        own { keyspace = pekko, keyspace-autocreate = on, tables-autocreate = on
              circuit-breaker.call-timeout = 200s, recovery-event-timeout = 200s }
        pekko.persistence.cassandra { journal = ${own}, snapshot = ${own}, events-by-tag.tag-write-timeout = 60s }
        datastax-java-driver.basic { contact-points = ["%s"], load-balancing-policy.local-datacenter = datacenter1, request.timeout = 60s }
        datastax-java-driver.advanced.connection.init-query-timeout = 60s
        """.formatted(address)).withFallback(ConfigFactory.load()).resolve());
    var entities = new HashMap<String, ActorRef<CompletableFuture<Long>>>();
    for (var in = new Scanner(System.in); in.hasNext(); System.out.println("done")) {
      Set<String> tags = in.nextBoolean() ? Set.of("all") : Set.of();
      String prefix = in.next();
      var callers = new Semaphore(64);
      for (int i = in.nextInt(); i > 0; i--) {
        acquire(callers, 1);
        var reply = new CompletableFuture<Long>();
        reply.thenRun(callers::release);
        entities.computeIfAbsent(prefix + i, id -> Adapter.spawnAnonymous(system, new Peer(id, tags))).tell(reply);
      }
      acquire(callers, 64);
    }
  }

  static void acquire(Semaphore callers, int count) throws Exception {
    if (!callers.tryAcquire(count, 2, TimeUnit.MINUTES)) throw new TimeoutException("a command got no reply");
  }
}
