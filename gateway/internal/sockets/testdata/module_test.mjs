// Tests the module that a gateway serves. Usage: node module_test.mjs URL
import assert from "node:assert/strict";
import { test } from "node:test";

const base = process.argv[2];
const source = await (await fetch(`${base}/troupe.mjs`)).text();
const { connect } = await import(`data:text/javascript,${encodeURIComponent(`${source}//# sourceURL=troupe.mjs`)}`);
const closed = room => new Promise(resolve => room.onStatus((status, cause) => status === "closed" && resolve(cause)));

test("calls, pushes, views and a ban", async () => {
  const room = connect(`${base}/stored/a`, { token: async () => "bob" });
  const heard = [];
  room.onReset(() => heard.push("reset"));
  room.onPush("said", text => heard.push(text));
  room.onPush("said", () => heard.push("unsubscribed"))();
  assert.deepEqual(await Promise.all([room.call("say", "one"), room.call("say", "two"), room.call("board")]), [1, 2, 2]);
  await new Promise(resolve => room.onView("board", x => x === 2 && resolve()));
  await assert.rejects(room.call("say", "fail"), { outcome: "rejected", status: 422, message: "refused" });
  await room.call("ban", "bob");
  assert.equal((await closed(room)).message, "banned");
  assert.deepEqual(heard, ["reset", "one", "two", "notice 0", "notice 1", "notice 2"]);
  await assert.rejects(connect(`${base}/stored/a`, { token: () => "bob" }).call("say", "hi"), { outcome: "not-handled", message: "banned" });
});

for (const [kind, want] of [["stored", 1], ["memory", "unknown"]]) {
  test(`a lost answer of a ${kind} room, and an oversized call`, async t => {
    let losses = 1;
    class Lossy extends WebSocket {
      set onmessage(f) {
        super.onmessage = event => (event.data.includes("result") && losses-- > 0 ? this.close() : f(event));
      }
    }
    const room = connect(`${base}/${kind}/b`, { WebSocket: Lossy });
    t.after(() => room.close());
    assert.equal(await room.call("say", "hi").catch(error => error.outcome), want);
    const [large, small] = [room.call("say", "x".repeat(300_000)), room.call("say", "hi")];
    await assert.rejects(large, { outcome: "rejected", status: 413 });
    assert.equal(await small, 2);
  });
}

test("an invalid token is final, and stays out of the error", async () => {
  const { message } = await closed(connect(`${base}/stored/c`, { token: () => "a secret\n" }));
  assert.match(message, /control character/);
  assert.doesNotMatch(message, /secret/);
});

test("calls keep their order through retries", async t => {
  const room = connect(`${base}/typing/a?b=%20&a`, { token: () => "ann" });
  t.after(() => room.close());
  const lines = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];
  assert.deepEqual(await Promise.all(lines.map(n => room.call("type", n))), lines);
});

test("a token may have any printable characters", async t => {
  for (const [i, token] of ["a/b+c==", "a, b é?>>", "bearer"].entries()) {
    const room = connect(`${base}/typing/${i}`, { token: () => token });
    t.after(() => room.close());
    assert.equal(await room.call("seat"), token);
  }
});

test("a 64-bit ID is exact, or an error", async t => {
  const [exact, plain] = [connect(`${base}/stored/ids`, { bigint: true }), connect(`${base}/stored/ids`)];
  t.after(() => [exact, plain].forEach(room => room.close()));
  const id = await exact.call("move", { x: 1234567890123456789n });
  assert.equal(id, 1234567890123456789n);
  await assert.rejects(plain.call("move", { x: await plain.call("board") }), { code: "inexact", outcome: "rejected" });
  assert.equal(await exact.call("move", { x: -id }), 0);
  const text = `\\" 1234567890123456789 ${"€😀".repeat(30_000)}`; // it also arrives in parts
  await exact.call("write", text);
  assert.equal(await exact.call("text"), text);
});

test("only an integer refuses a large number", async t => {
  const room = connect(`${base}/provided/a`);
  t.after(() => room.close());
  assert.equal(await room.call("weigh", { mass: 2.5e16, id: 2n ** 60n }), 2.5e16);
  await assert.rejects(room.call("weigh", { id: -(2 ** 60) }), { code: "inexact", outcome: "rejected" });
});

test("views pass a failing method, and methods a failing view", async t => {
  const room = connect(`${base}/provided/b`, { timeout: 20_000 });
  t.after(() => room.close());
  const stop = new AbortController();
  for (const failing of [room.call("count", -1), room.call("type", -1, stop)]) failing.catch(() => {});
  const next = room.call("type", 0);
  for (let i = 0; i < 3; i++) assert.equal(await room.call("count", 0), 0);
  stop.abort();
  assert.equal(await next, 1);
  assert.deepEqual(await Promise.all([room.call("type", 0), room.call("count", 0)]), [2, 2]);
});

test("the page learns the status of a middleware", async t => {
  const room = connect(`${base}/guarded`);
  t.after(() => room.close());
  const cause = await new Promise(resolve => room.onStatus((_, cause) => cause && resolve(cause)));
  assert.deepEqual([cause.status, cause.code], [401, "upgrade-refused"]);
});

test("a middleware may verify the whole query", async t => {
  const room = connect(`${base}/stored/signed?b=%20&a`);
  t.after(() => room.close());
  const first = await new Promise(resolve => room.onStatus((status, cause) => (cause || status === "open") && resolve(status)));
  assert.equal(first, "open");
  assert.equal(await room.call("say", "hi"), 1);
});

// scripted runs a socket in virtual time, with connections that the test controls.
async function scripted(t, options, address = "http://api/live", readyState = 1) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  const fetched = t.mock.method(globalThis, "fetch", async () => new Response(null, { status: 426 })).mock;
  const sockets = [];
  class Fake {
    readyState = readyState;
    sent = [];
    constructor(url, protocols) { sockets.push(Object.assign(this, { url, protocols, at: Date.now() })); }
    send(text) { this.sent.push(JSON.parse(text)); }
    close() { this.onclose({ code: 1000 }); }
    gets(frame) { this.onmessage({ data: JSON.stringify(frame) }); return this; }
    opens() { return this.gets({ chains: true }).gets({ reset: true }); }
    fails(status, code, provisional) { this.gets({ problem: { status, code, detail: code }, provisional }).close(); }
  }
  const pass = async ms => {
    for (let left = ms; left >= 0; left -= 50) {
      t.mock.timers.tick(50);
      await new Promise(setImmediate);
    }
  };
  const sleep = ms => { // the clock advances, and the timers do not
    const now = Date.now;
    Date.now = () => now() + ms;
  };
  const real = WebSocket;
  globalThis.WebSocket = Fake;
  const room = connect(address, options);
  t.after(() => {
    room.close();
    globalThis.WebSocket = real;
  });
  await pass(0);
  return { room, sockets, pass, sleep, fetched, last: () => sockets.at(-1) };
}

// Also InditexTech/weavejs#999 and shridarpatil/whatomate#494.
test("the backoff grows to a limit, has jitter, and starts again", async t => {
  let online;
  globalThis.addEventListener = (_, f) => (online = f);
  const { sockets, pass, last } = await scripted(t);
  const delays = [];
  for (let i = 0; i < 20; i++) {
    const lost = Date.now();
    last().opens().fails(...(i % 2 ? [503, "not-handled"] : [429, "too-many"]));
    await pass(10_000);
    delays.push(last().at - lost);
  }
  assert.ok(delays[0] <= 300 && delays.slice(6).every(d => d >= 5000 && d <= 10_050) && new Set(delays.slice(6)).size > 3, `${delays}`);
  last().close();
  online();
  await pass(0);
  last().opens();
  await pass(12_000);
  last().close();
  await pass(300);
  assert.equal(sockets.length, 23);
});

// Also slackapi/node-slack-sdk#66, TooTallNate/Java-WebSocket#526 and Atmosphere/wasync#178.
test("there is one connection after a silence, and none after close", async t => {
  const { room, sockets, pass, last } = await scripted(t, { token: () => new Promise(resolve => setTimeout(resolve, 1000, "t")) });
  await pass(1000);
  last().opens();
  await pass(35_000);
  sockets[0].opens().close();
  await pass(5000);
  assert.deepEqual([sockets.length, room.status], [2, "connecting"]);
  last().close();
  await pass(600); // it waits for its token
  room.close();
  await pass(60_000);
  assert.deepEqual([sockets.length, room.status], [2, "closed"]);
});

// Also hypothesis/client#3837 and socketio/socket.io#2476.
test("each connection has a fresh token", async t => {
  let issued = 0;
  const { room, sockets, pass, last } = await scripted(t, { token: async () => (++issued === 2 ? Promise.reject("offline") : `t${issued}`) });
  last().opens().fails(401, "unauthenticated");
  await pass(2000);
  const call = room.call("say");
  last().opens().gets({ id: 1, problem: { status: 401, code: "unauthenticated" } });
  await pass(2000);
  last().fails(401, "unauthenticated");
  await assert.rejects(call, { status: 401, outcome: "not-handled" });
  await pass(20_000);
  assert.deepEqual(sockets.map(s => s.protocols[1]), ["t1", "t3", "t4"]);
});

// Also socketio/socket.io#3152, socket.io-client-java#309, and socket.io-client-swift#517 and #1293.
test("the queue is bounded, and a call that has ended is never sent", async t => {
  const { room, pass, last } = await scripted(t, { timeout: 5000 });
  const outcome = call => call.catch(error => `${error.code} ${error.outcome}`);
  assert.equal(await outcome(room.call("say", "x".repeat(4 << 20))), "queue-full not-handled");
  const stop = new AbortController();
  const aborted = outcome(room.call("say", "", { signal: stop.signal }));
  stop.abort();
  const calls = Array.from({ length: 1025 }, () => outcome(room.call("say")));
  await pass(5000);
  assert.deepEqual(await Promise.all([aborted, ...calls.slice(-2)]), ["aborted not-handled", "timeout not-handled", "queue-full not-handled"]);
  const waiting = [room.call("first")];
  room.onStatus(status => status === "open" && waiting.push(room.call("second")));
  assert.deepEqual(last().opens().sent.map(f => f.call), ["first", "second"]);
  last().sent.forEach(({ id, call }) => last().gets({ id, result: call }));
  assert.deepEqual(await Promise.all(waiting), ["first", "second"]);
});

test("a call keeps its key through an outage, and a ban does not settle it", async t => {
  const { room, pass, last } = await scripted(t);
  const call = room.call("say", "hi", { key: "k" });
  last().opens();
  for (const status of [503, 504]) {
    last().gets({ id: 1, problem: { status } });
    await pass(1000);
  }
  assert.deepEqual(last().sent.map(f => [f.key, f.repeat]), [["k", undefined], ["k", undefined], ["k", true]]);
  last().fails(403, "rejected");
  await assert.rejects(call, { outcome: "unknown", key: "k" });
});

test("a failing listener stops no other", async t => {
  const { room, last } = await scripted(t);
  const seen = [];
  globalThis.reportError = error => seen.push(error.message);
  room.onPush("p", () => { throw new Error("reported"); });
  room.onPush("p", value => seen.push(value));
  last().opens().gets({ push: "p", value: 1 }).gets({ later: "kind" });
  assert.deepEqual(seen, ["reported", 1]);
});

test("under overload only the oldest call is retried, after at least a second", async t => {
  const { room, pass, last } = await scripted(t);
  const socket = last().opens();
  const calls = Array.from({ length: 100 }, () => room.call("say", "hi"));
  assert.equal(socket.sent.length, 100);
  for (const { id, chained } of socket.sent.splice(0)) socket.gets({ id, problem: { status: 503, code: chained ? "skipped" : "overloaded" } });
  await pass(900);
  assert.equal(socket.sent.length, 0);
  await pass(3000);
  const rounds = [];
  while (socket.sent.length > 0) {
    rounds.push(socket.sent.length);
    for (const { id } of socket.sent.splice(0)) socket.gets({ id, result: 1 });
  }
  assert.deepEqual(rounds, [1, 2, 4, 8, 16, 32, 37]);
  assert.deepEqual(await Promise.all(calls), Array(100).fill(1));
});

test("an aborted call lets the next one go", async t => {
  const { room, pass, last } = await scripted(t);
  const stop = new AbortController();
  const calls = [room.call("first", 0, stop), room.call("second", 0, stop), room.call("third")];
  last().gets({ reset: true }); // a gateway without chains gets one call at a time
  assert.equal(last().sent.length, 1);
  stop.abort();
  const outcomes = Promise.all(calls.map(call => call.catch(error => error.outcome)));
  await pass(0);
  assert.deepEqual(last().sent.map(f => [f.call, f.chained]), [["first", undefined], ["third", undefined]]);
  last().gets({ id: 3, result: 1 });
  assert.deepEqual(await outcomes, ["unknown", "not-handled", 1]);
});

for (const [name, refuse] of [["authorization", socket => socket.fails(403, "forbidden", true)], ["a middleware", socket => socket.close()]]) {
  test(`a refusal by ${name} is final only if it persists`, async t => {
    const { room, pass, last, fetched } = await scripted(t);
    fetched.mockImplementation(async () => new Response(null, { status: 401 }));
    const refuseFor = async seconds => {
      for (let i = 0; i < seconds; i++) {
        refuse(last());
        await pass(950);
      }
      await pass(10_000);
    };
    for (let outage = 0; outage < 3; outage++) {
      await refuseFor(40);
      last().opens();
      assert.equal(room.status, "open");
    }
    await refuseFor(100);
    assert.equal(room.status, "closed");
  });
}

test("after a sleep, a dead connection is replaced at once and a live one is kept", async t => {
  const { room, sockets, pass, sleep, last } = await scripted(t);
  last().opens();
  sleep(10_000);
  await pass(1000);
  assert.deepEqual(last().sent, [{}]);
  last().gets({});
  await pass(3000);
  assert.equal(sockets.length, 1);
  sleep(3_600_000);
  const call = room.call("say", "hi", { key: "k" });
  await pass(150);
  assert.deepEqual(last().opens().sent, [{ id: 1, call: "say", arg: "hi", key: "k" }]);
  assert.equal(last().url, sockets[0].url.replace(".parts", ".resumed.parts"));
  last().gets({ id: 1 });
  await call;
});

for (const hasSession of [true, false]) {
  test(`the event online does not interrupt a slow call; with a session: ${hasSession}`, async t => {
    let online;
    globalThis.addEventListener = (_, f) => (online = f);
    const { room, sockets, pass, last } = await scripted(t);
    const socket = last().gets({ chains: hasSession }).gets({ reset: true });
    const call = room.call("say");
    online();
    for (let i = 0; i < 18; i++) {
      await pass(450);
      if (hasSession) socket.gets({});
    }
    assert.equal(sockets.length, 1);
    socket.gets({ id: 1, result: 7 });
    assert.equal(await call, 7);
  });
}

test("a hanging attempt is replaced when the network returns, or a call is made", async t => {
  let online;
  globalThis.addEventListener = (_, f) => (online = f);
  const { room, sockets, pass, last } = await scripted(t);
  online();
  await pass(3000);
  assert.equal(sockets.length, 2);
  last().readyState = 0;
  const call = room.call("say");
  await pass(0);
  assert.equal(sockets.length, 3);
  last().opens().gets({ id: 1 });
  await call;
});

test("each subscriber gets one reset, whenever it subscribes", async t => {
  const { room, last } = await scripted(t);
  const seen = [];
  room.onReset(() => seen.push("before"));
  room.onStatus(status => status === "open" && room.onReset(() => seen.push("during")));
  last().opens();
  room.onReset(() => seen.push("after"));
  last().close();
  room.onReset(() => seen.push("offline"));
  assert.deepEqual(seen, ["before", "during", "after"]);
});

test("a view that takes 36 s is no silence", async t => {
  const { room, sockets, pass, last } = await scripted(t);
  const value = "x".repeat(900_000);
  const parts = JSON.stringify({ view: "text", value }).match(/.{1,32768}/g);
  last().opens().gets({ parts: parts.length });
  for (const data of parts) {
    await pass(1300);
    sockets[0].onmessage({ data });
  }
  assert.equal(sockets.length, 1);
  assert.equal(await new Promise(resolve => room.onView("text", resolve)), value);
});

for (const [code, queries] of [["forbidden", ["sig=1"]], ["rejected", []]]) {
  test(`only authorization gets a second attempt without the session: ${code}`, async t => {
    const { room, sockets, pass, last } = await scripted(t, {}, "http://api/live?sig=1");
    last().opens().close();
    await pass(300);
    last().close(); // the parameter has passed before, so this is an outage
    await pass(600);
    assert.match(last().url, /resumed/);
    last().fails(403, code);
    await pass(0);
    assert.deepEqual(sockets.slice(3).map(s => s.url.split("?")[1]), queries);
    last().fails(403, code);
    assert.equal(room.status, "closed");
  });
}

for (const [server, want] of [["restores", "closed 403"], ["ignores", "connecting 401"], ["disallows", "connecting 401"]]) {
  test(`the refusal of a token by a server that ${server} the header Troupe-Protocol`, async t => {
    const { room, pass, last, fetched } = await scripted(t, { token: () => "t" });
    fetched.mockImplementation(async (_, { headers }) => {
      const hasToken = headers?.["Troupe-Protocol"] === "bearer, t";
      if (hasToken && server === "disallows") throw new TypeError("CORS");
      return new Response(null, hasToken && server === "restores" ? { status: 403, headers: { "Troupe-Protocol": "restored" } } : { status: 401 });
    });
    for (let i = 0; i < 100; i++) {
      last().close();
      await pass(950);
    }
    assert.equal(await new Promise(resolve => room.onStatus((status, cause) => resolve(`${status} ${cause.status}`))), want);
  });
}

test("a waiting call replaces each hanging handshake", async t => {
  const { room, sockets, pass } = await scripted(t, {}, undefined, 0);
  room.call("say").catch(() => {});
  await pass(15_000);
  assert.deepEqual(sockets.map(s => Math.round(s.at / 1000)), [0, 2, 6, 14]);
});

test("a call replaces a hanging request for a fresh token", async t => {
  let issued = 0;
  const { room, pass, last } = await scripted(t, { token: () => (++issued === 2 ? new Promise(() => {}) : `t${issued}`) });
  last().opens().close();
  await pass(5000);
  room.call("say").catch(() => {});
  await pass(0);
  assert.equal(last().protocols[1], "t3");
});

test("a token that has expired during an outage may be renewed once", async t => {
  const { room, pass, last } = await scripted(t, { token: () => "t" });
  last().opens().close();
  for (const want of ["connecting", "closed"]) {
    await pass(1000);
    last().fails(401, "unauthenticated");
    assert.equal(room.status, want);
  }
});
