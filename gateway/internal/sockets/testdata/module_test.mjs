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
  assert.doesNotMatch((await closed(connect(`${base}/stored/c`, { token: () => "a secret" }))).message, /secret/);
});

// scripted runs a socket in virtual time, with connections that the test controls.
async function scripted(t, options) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  const sockets = [];
  class Fake {
    readyState = 1;
    sent = [];
    constructor(url, protocols) { sockets.push(Object.assign(this, { url, protocols, at: Date.now() })); }
    send(text) { this.sent.push(JSON.parse(text)); }
    close() { this.onclose({ code: 1000 }); }
    gets(frame) { this.onmessage({ data: JSON.stringify(frame) }); return this; }
    opens() { return this.gets({ reset: true }); }
    fails(status, code) { this.gets({ problem: { status, code, detail: code } }).close(); }
  }
  const pass = async ms => {
    for (let left = ms; left >= 0; left -= 50) {
      t.mock.timers.tick(50);
      await new Promise(setImmediate);
    }
  };
  const room = connect("http://api/live", { WebSocket: Fake, ...options });
  t.after(() => room.close());
  await pass(0);
  return { room, sockets, pass, last: () => sockets.at(-1) };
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

test("refused calls wait a second, and share ten retries a second", async t => {
  const { room, pass, last } = await scripted(t);
  const socket = last().opens();
  const calls = Array.from({ length: 100 }, () => room.call("say", "hi"));
  for (const { id } of socket.sent.splice(0)) socket.gets({ id, problem: { status: 503, code: "overloaded", detail: "" } });
  await pass(900);
  assert.equal(socket.sent.length, 0);
  await pass(3000);
  assert.ok(socket.sent.length >= 25 && socket.sent.length <= 35, `${socket.sent.length} retries`);
  await pass(8000);
  for (const { id } of socket.sent) socket.gets({ id, result: 1 });
  assert.deepEqual(await Promise.all(calls), Array(100).fill(1));
});
