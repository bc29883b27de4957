package peer;

import java.nio.ByteBuffer;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.function.IntConsumer;
import java.util.function.IntFunction;
import org.apache.pekko.actor.*;
import org.apache.pekko.cluster.sharding.*;
import org.apache.pekko.pattern.Patterns;
import org.apache.pekko.serialization.ByteBufferSerializer;
import org.apache.pekko.serialization.SerializerWithStringManifest;

/** Pekko written for speed: classic actors, a serializer by hand, and askers that are actors, with no future and a deadline that a tick checks. */
public final class Lean implements Style {
  public record Hit(String id, Order order, boolean answer) {}

  record Add(long n, boolean answer) {}

  record Ball(long left) {}

  public static final class Codec extends SerializerWithStringManifest implements ByteBufferSerializer {
    @Override public int identifier() { return 4711; }

    @Override public String manifest(Object o) { return ""; }

    @Override public void toBinary(Object o, ByteBuffer b) {
      Hit h = (Hit) o;
      Order.put(b.put((byte) (h.answer ? 1 : 0)), h.id);
      if (h.order != null) h.order.pack(b);
    }

    @Override public Object fromBinary(ByteBuffer b, String manifest) {
      boolean answer = b.get() == 1;
      return new Hit(Order.text(b), b.hasRemaining() ? Order.unpack(b) : null, answer);
    }

    @Override public byte[] toBinary(Object o) {
      var b = ByteBuffer.allocate(256);
      toBinary(o, b);
      return java.util.Arrays.copyOf(b.array(), b.position());
    }

    @Override public Object fromBinary(byte[] b, String manifest) { return fromBinary(ByteBuffer.wrap(b), manifest); }
  }

  static final class Counter extends UntypedAbstractActor {
    long sum;

    @Override public void onReceive(Object m) {
      if (m instanceof Add a) {
        sum += a.n;
        if (a.answer) getSender().tell(sum, ActorRef.noSender());
      } else if (m instanceof Hit h) {
        if (Order.complete(h.order)) sum++;
        if (h.answer) getSender().tell(sum, ActorRef.noSender());
      } else {
        ((CountDownLatch) m).countDown();
      }
    }
  }

  private static final Object TICK = new Object();
  private static final Props COUNTER = Props.create(Counter.class, Counter::new);

  private final ActorSystem system;

  Lean(ActorSystem system) { this.system = system; }

  private Counters counters(ActorRef ref, String dispatcher, IntFunction<Object> told, IntFunction<Object> asked, IntFunction<Object> report) {
    class Asking extends UntypedAbstractActor {
      Asker asker;
      long deadline = Long.MAX_VALUE;

      @Override public void preStart() {
        var second = java.time.Duration.ofSeconds(1);
        system.scheduler().scheduleWithFixedDelay(second, second, getSelf(), TICK, system.dispatcher(), ActorRef.noSender());
      }

      @Override public void onReceive(Object m) {
        if (m == TICK) {
          if (System.nanoTime() > deadline) asker.done.completeExceptionally(new java.util.concurrent.TimeoutException());
          return;
        }
        deadline = System.nanoTime() + Typed.WITHIN.toNanos();
        if (m instanceof Asker a) asker = a;
        else asker.answered();
        int to = asker.next();
        if (to >= 0) ref.tell(asked.apply(to), getSelf());
      }
    }
    Props asking = Props.create(Asking.class, () -> new Asking()).withDispatcher(dispatcher);
    Map<Integer, ActorRef> askers = new HashMap<>(); // kept, so that Artery compresses their paths
    return new Counters() {
      public void tell(int to) { ref.tell(told.apply(to), ActorRef.noSender()); }
      public long sum(int of) { return (Long) Patterns.ask(ref, report.apply(of), Typed.WITHIN).toCompletableFuture().join(); }
      public void ask(Asker a) { askers.computeIfAbsent(a.number, i -> system.actorOf(asking)).tell(a, ActorRef.noSender()); }
    };
  }

  private Counters hits(ActorRef ref) {
    return counters(ref, "pekko.actor.default-dispatcher", i -> new Hit(Works.id(i), Order.SAMPLE, false), i -> new Hit(Works.id(i), Order.SAMPLE, true),
        i -> new Hit(Works.id(i), null, true));
  }

  /** On one thread: with two, 64 askers sometimes stall the fork-join pool of JDK 25. */
  @Override public Counters local() {
    return counters(system.actorOf(COUNTER.withDispatcher("one-thread")), "one-thread",
        i -> new Add(1, false), i -> new Add(1, true), i -> new Add(0, true));
  }

  @Override public IntConsumer pingpong() {
    var done = new Semaphore(0);
    class Player extends UntypedAbstractActor {
      @Override public void onReceive(Object m) {
        long left = ((Ball) m).left;
        if (left == 0) done.release();
        else getSender().tell(new Ball(left - 1), getSelf());
      }
    }
    Props player = Props.create(Player.class, () -> new Player()).withDispatcher("one-thread");
    ActorRef one = system.actorOf(player), two = system.actorOf(player);
    return n -> {
      one.tell(new Ball(n), two);
      done.acquireUninterruptibly();
    };
  }

  @Override public void spawn(int n, CountDownLatch handled) {
    class Parent extends UntypedAbstractActor {
      @Override public void onReceive(Object m) {
        for (int i = 0; i < n; i++) getContext().actorOf(COUNTER).tell(m, ActorRef.noSender());
      }
    }
    system.actorOf(Props.create(Parent.class, () -> new Parent())).tell(handled, ActorRef.noSender());
  }

  @Override public void serve() { system.actorOf(COUNTER, "lean"); }

  @Override public Counters remote(String address) { return hits(Node.find(system, address + "/user/lean")); }

  @Override public Counters sharded() {
    return hits(ClusterSharding.get(system).start("lean", COUNTER, ClusterShardingSettings.create(system),
        new ShardRegion.HashCodeMessageExtractor(1000) {
          @Override public String entityId(Object m) { return m instanceof Hit h ? h.id : null; }
        }));
  }
}
