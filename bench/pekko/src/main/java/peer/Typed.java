package peer;

import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import java.util.function.IntConsumer;
import java.util.function.IntFunction;
import java.util.stream.IntStream;
import org.apache.pekko.actor.typed.*;
import org.apache.pekko.actor.typed.javadsl.Adapter;
import org.apache.pekko.actor.typed.javadsl.AskPattern;
import org.apache.pekko.actor.typed.javadsl.Behaviors;
import org.apache.pekko.cluster.sharding.typed.javadsl.*;

/** Like for like with Troupe's driver: typed actors, the library's ask, and CBOR without code of one's own. */
public final class Typed implements Style {
  public interface Cbor {}

  public record Hit(Order order, ActorRef<Long> reply) implements Cbor {}

  record Add(long n, ActorRef<Long> reply) {}

  record Ball(long left) {}

  static final Duration WITHIN = Duration.ofSeconds(120);

  private final org.apache.pekko.actor.ActorSystem classic;
  private final ActorSystem<Void> system;
  private final Scheduler scheduler;

  Typed(org.apache.pekko.actor.ActorSystem classic) {
    this.classic = classic;
    this.system = Adapter.toTyped(classic);
    this.scheduler = system.scheduler();
  }

  /** The cheapest typed behavior with state: no builder, no matching. */
  private abstract static class Plain<M> extends ExtensibleBehavior<M> {
    long sum;

    @Override public Behavior<M> receiveSignal(TypedActorContext<M> c, Signal s) { return Behaviors.unhandled(); }
  }

  private static final Behavior<Hit> HITS = Behaviors.setup(x -> new Plain<Hit>() {
    @Override public Behavior<Hit> receive(TypedActorContext<Hit> c, Hit h) {
      if (Order.complete(h.order)) sum++;
      if (h.reply != null) h.reply.tell(sum);
      return Behaviors.same();
    }
  });

  /** Spawns as a typed parent does; Adapter.spawn would wrap the actor in a supervisor. */
  private <M> ActorRef<M> child(String parent, Behavior<M> b) {
    var ref = new CompletableFuture<ActorRef<M>>();
    Adapter.spawn(classic, Behaviors.setup(c -> {
      ref.complete(c.spawn(b, "a"));
      return Behaviors.empty();
    }), parent);
    return ref.join();
  }

  private void loop(Asker asker, IntFunction<CompletionStage<Long>> ask) {
    for (int to; (to = asker.next()) >= 0; asker.answered()) {
      var answer = ask.apply(to).toCompletableFuture();
      if (answer.isDone() && !answer.isCompletedExceptionally()) continue;
      // Without an executor Scala's CompletionStage would hop to the JDK's common pool.
      answer.whenCompleteAsync((v, e) -> {
        if (e != null) {
          asker.done.completeExceptionally(e);
          return;
        }
        asker.answered();
        loop(asker, ask);
      }, Runnable::run);
      return;
    }
  }

  @Override public Counters local() {
    ActorRef<Add> ref = child("local", new Plain<Add>() {
      @Override public Behavior<Add> receive(TypedActorContext<Add> c, Add m) {
        sum += m.n;
        if (m.reply != null) m.reply.tell(sum);
        return Behaviors.same();
      }
    });
    return new Counters() {
      CompletionStage<Long> add(long n) { return AskPattern.<Add, Long>ask(ref, r -> new Add(n, r), WITHIN, scheduler); }
      public void tell(int to) { ref.tell(new Add(1, null)); }
      public long sum(int of) { return add(0).toCompletableFuture().join(); }
      public void ask(Asker a) { loop(a, to -> add(1)); }
    };
  }

  @Override public IntConsumer pingpong() {
    var done = new Semaphore(0);
    class Player extends Plain<Ball> {
      ActorRef<Ball> other;

      @Override public Behavior<Ball> receive(TypedActorContext<Ball> c, Ball b) {
        if (b.left == 0) done.release();
        else other.tell(new Ball(b.left - 1));
        return Behaviors.same();
      }
    }
    Player one = new Player(), two = new Player();
    two.other = child("one", one);
    one.other = child("two", two);
    return n -> {
      two.other.tell(new Ball(n));
      done.acquireUninterruptibly();
    };
  }

  @Override public void spawn(int n, CountDownLatch handled) {
    Behavior<Add> idle = Behaviors.setup(x -> new Plain<Add>() {
      @Override public Behavior<Add> receive(TypedActorContext<Add> c, Add m) {
        sum += m.n;
        handled.countDown();
        return Behaviors.same();
      }
    });
    Adapter.spawnAnonymous(classic, Behaviors.setup(c -> {
      for (int i = 0; i < n; i++) c.spawnAnonymous(idle).tell(new Add(1, null));
      return Behaviors.empty();
    }));
  }

  @Override public void serve() { child("typed", HITS); }

  @Override public Counters remote(String address) {
    ActorRef<Hit> ref = Adapter.toTyped(Node.find(classic, address + "/user/typed/a"));
    return hits(to -> ref);
  }

  @Override public Counters sharded() {
    var key = EntityTypeKey.create(Hit.class, "typed");
    var sharding = ClusterSharding.get(system);
    sharding.init(Entity.of(key, c -> HITS).withRole("host"));
    List<EntityRef<Hit>> refs = IntStream.range(0, Works.IDS).mapToObj(i -> sharding.entityRefFor(key, Works.id(i))).toList();
    return hits(to -> to < Works.IDS ? refs.get(to) : sharding.entityRefFor(key, Works.id(to)));
  }

  private Counters hits(IntFunction<RecipientRef<Hit>> refs) {
    return new Counters() {
      CompletionStage<Long> hit(int to, Order order) { return AskPattern.<Hit, Long>ask(refs.apply(to), r -> new Hit(order, r), WITHIN, scheduler); }
      public void tell(int to) { refs.apply(to).tell(new Hit(Order.SAMPLE, null)); }
      public long sum(int of) { return hit(of, null).toCompletableFuture().join(); }
      public void ask(Asker a) { loop(a, to -> hit(to, Order.SAMPLE)); }
    };
  }
}
