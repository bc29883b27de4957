package peer;

import java.sql.Connection;
import java.sql.DriverManager;
import java.util.*;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.pekko.actor.ActorSystem;
import org.apache.pekko.actor.typed.ActorRef;
import org.apache.pekko.actor.typed.javadsl.Adapter;
import org.apache.pekko.actor.typed.javadsl.Behaviors;
import org.apache.pekko.persistence.jdbc.testkit.javadsl.SchemaUtils;
import org.apache.pekko.persistence.typed.PersistenceId;
import org.apache.pekko.persistence.typed.javadsl.*;

/** Event-sourced entities in one JVM. Each has one command under way, which it answers when its event of 100 bytes is committed. */
final class Persist extends EventSourcedBehavior<Typed.Hit, byte[], Long> {
  private static final String URL = "jdbc:postgresql://127.0.0.1:"
      + Objects.requireNonNull(System.getenv("BENCH_PG_PORT"), "set BENCH_PG_PORT; see README.md") + "/postgres?reWriteBatchedInserts=true";

  private Persist(String id) { super(PersistenceId.ofUniqueId(id)); }

  @Override public Long emptyState() { return 0L; }

  @Override public CommandHandler<Typed.Hit, byte[], Long> commandHandler() {
    return (sum, h) -> Effect().persist(Works.BODY).thenReply(h.reply(), after -> after);
  }

  @Override public EventHandler<Long, byte[]> eventHandler() { return (sum, event) -> sum + 1; }

  static ActorSystem start() {
    var system = Node.local(Node.bench("jdbc-journal.slick.db.url = \"" + URL + "\""));
    SchemaUtils.createIfNotExists(system).toCompletableFuture().join();
    return system;
  }

  /** Its n is milliseconds, as pgbench goes by time. */
  static Works.Work work(ActorSystem system, int entities) throws Exception {
    Connection db = DriverManager.getConnection(URL, "bench", "");
    List<ActorRef<Typed.Hit>> refs = new ArrayList<>();
    for (int i = 0; i < entities; i++) refs.add(Adapter.spawnAnonymous(system, new Persist(entities + "-" + i)));
    return millis -> {
      try (var sql = db.createStatement()) {
        sql.execute("truncate event_journal cascade");
        long began = System.nanoTime(), end = began + millis * 1_000_000L, sum = 0;
        for (var count : refs.stream().map(ref -> command(system, ref, end)).toList()) sum += count.get(2, TimeUnit.MINUTES);
        double rate = Works.rate(sum, began);
        var rows = sql.executeQuery("select count(*), count(distinct xmin::text::bigint) from event_journal where length(event_payload) = 100");
        rows.next();
        if (rows.getLong(1) != sum) throw new IllegalStateException(rows.getLong(1) + " rows for " + sum + " answers");
        return new Works.Result(rate, Map.of("per_commit", (double) sum / rows.getLong(2)));
      }
    };
  }

  private static CompletableFuture<Long> command(ActorSystem system, ActorRef<Typed.Hit> entity, long end) {
    var done = new CompletableFuture<Long>();
    Adapter.spawnAnonymous(system, Behaviors.<Long>setup(c -> {
      long[] answers = {0};
      entity.tell(new Typed.Hit(null, c.getSelf()));
      return Behaviors.receiveMessage(sum -> {
        answers[0]++;
        if (System.nanoTime() >= end) {
          done.complete(answers[0]);
          return Behaviors.stopped();
        }
        entity.tell(new Typed.Hit(null, c.getSelf()));
        return Behaviors.same();
      });
    }));
    return done;
  }
}
