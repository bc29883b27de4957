package peer;

import com.typesafe.config.ConfigFactory;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.pekko.actor.ActorSystem;
import org.apache.pekko.actor.typed.ActorRef;
import org.apache.pekko.actor.typed.javadsl.Adapter;
import org.apache.pekko.actor.typed.javadsl.Behaviors;
import org.apache.pekko.cluster.sharding.typed.javadsl.*;

/** Three hosts with default settings. The youngest sends ten messages a second to an entity whose host, the oldest, is killed or suspended. */
public final class Kill {
  public record Ping(int number, ActorRef<Pong> reply) implements Typed.Cbor {}

  public record Pong(int number, String host) implements Typed.Cbor {}

  private static final EntityTypeKey<Ping> KEY = EntityTypeKey.create(Ping.class, "echo");
  private static final long SECOND = 1_000_000_000L;

  static ActorSystem host(String seed) throws Exception {
    var system = Node.member(ConfigFactory.empty(), "", seed);
    String self = Node.address(system);
    ClusterSharding.get(Adapter.toTyped(system)).init(Entity.of(KEY, c -> Behaviors.receiveMessage(p -> {
      p.reply.tell(new Pong(p.number, self));
      return Behaviors.same();
    })));
    return system;
  }

  static Works.Result run(boolean silent) throws Exception {
    Node.Peer one = Node.peer("echo", ""), victim = one;
    Node.peer("echo", one.address());
    var system = host(one.address());
    var sharding = ClusterSharding.get(Adapter.toTyped(system));
    EntityRef<Ping> entity = null;
    for (int i = 0; i < 30; i++) {
      var ref = sharding.entityRefFor(KEY, "e" + i);
      if (ref.<Pong>ask(r -> new Ping(0, r), Typed.WITHIN).toCompletableFuture().join().host.equals(victim.address())) entity = ref;
    }
    if (entity == null) throw new IllegalStateException("no entity lives on " + victim.address());

    var answered = ConcurrentHashMap.<Integer>newKeySet();
    var first = new AtomicLong();
    ActorRef<Pong> ear = Adapter.spawnAnonymous(system, Behaviors.receiveMessage(p -> {
      answered.add(p.number);
      if (!p.host.equals(victim.address())) first.compareAndSet(0, System.nanoTime());
      return Behaviors.same();
    }));
    long began = System.nanoTime(), killed = 0;
    int sent = 0;
    while (first.get() == 0 || System.nanoTime() - first.get() < 2 * SECOND) {
      if (sent == 1500) throw new IllegalStateException("no answer from another host");
      TimeUnit.NANOSECONDS.sleep(began + sent * SECOND / 10 - System.nanoTime());
      entity.tell(new Ping(sent++, ear));
      if (sent == 50) {
        Thread.sleep(50);
        killed = System.nanoTime();
        new ProcessBuilder("sh", "-c", "kill " + (silent ? "-STOP " : "-KILL ") + victim.process().pid()).start().waitFor();
      }
    }
    victim.process().destroyForcibly();
    if (killed == 0 || first.get() < killed) throw new IllegalStateException("the entity moved before the kill");
    Thread.sleep(1000);
    return new Works.Result((double) (first.get() - killed) / SECOND, Map.of("sent", sent, "lost", sent - answered.size()));
  }
}
