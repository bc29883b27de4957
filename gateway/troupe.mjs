// A client for the WebSockets of Troupe's gateway, for browsers and Node.js.
//
//   const room = connect("/rooms/lobby/live");
//   room.onPush("said", line => console.log(line));
//   await room.call("say", "hi");

/**
 * The types of a route. The OpenAPI document has such a schema for each socket.
 * @typedef {object} Route
 * @property {Record<string, {arg: unknown, result: unknown}>} calls
 * @property {Record<string, unknown>} views
 * @property {Record<string, unknown>} pushes
 */

/**
 * @typedef {object} Options
 * @property {() => string | Promise<string>} [token] Gives each connection the subprotocols "bearer" and this token.
 * @property {number} [timeout] Of a call with all its attempts, in milliseconds: 60 s by default, and at most 50 minutes.
 * @property {boolean} [bigint] Delivers integers that a number cannot hold exactly as BigInt values.
 * @property {typeof WebSocket} [WebSocket] Replaces the global class.
 */

/** @typedef {string | URL | (() => string | URL | Promise<string | URL>)} Address A function is called for each connection. */
/** @typedef {{key?: string, signal?: AbortSignal}} CallOptions The idempotency key is random by default. */
/** @typedef {"connecting" | "open" | "closed"} Status */
/** @typedef {"rejected" | "not-handled" | "unknown"} Outcome Only with "unknown" may a call have taken effect. */
/** @typedef {{status: number, code: string, detail: string}} Problem The status is 0 unless it comes from the server. */
/** @typedef {{id?: number, result?: unknown, problem?: Problem, reset?: boolean, push?: string, view?: string, value?: unknown, chains?: boolean, views?: string[], parts?: number, provisional?: boolean}} Frame */

/**
 * One attempt to connect, and the connection that it becomes.
 * @typedef {object} Attempt
 * @property {number} heardAt The time of its start, or of its last message.
 * @property {boolean} [preparing] It waits for its address or token.
 * @property {WebSocket} [socket]
 * @property {boolean} [altered] The session was added to a query, which the application may have signed.
 * @property {boolean} [upgraded] The handshake has succeeded.
 * @property {number} [openedAt]
 * @property {boolean} [chains] The gateway accepts chained calls and empty frames.
 * @property {string[]} [views] The names of the views, which the gateway gives with a temporary failure.
 * @property {boolean} [probing] The connection may be dead, so calls wait for its next message.
 * @property {{missing: number, text: string}} [parts] A frame that is arriving as several messages.
 * @property {Frame} [closing] The frame that says why the gateway closes it.
 */

/**
 * @typedef {object} Call
 * @property {string} name
 * @property {string} frame
 * @property {string} key
 * @property {number} deadline By the wall clock, which goes on while the device sleeps.
 * @property {boolean} sent The current connection owes its answer.
 * @property {boolean} unsettled An earlier attempt may have taken effect.
 * @property {boolean} renewed It has caused a reconnection for fresh credentials.
 * @property {boolean} [unordered] It is a view that waits for no other call, and for which none waits.
 * @property {number} failures
 * @property {ReturnType<typeof setTimeout>} [retry] Set during the pause before its next attempt.
 * @property {(error: SocketError | undefined, result?: unknown) => void} finish
 */

const maxSilence = 30_000; // the gateway sends a frame at least every 15 s
const stableAfter = 5_000; // a connection that has lasted so long resets the backoff
const maxTimeout = 50 * 60_000; // a service may forget a key after an hour
const sleepGap = 5_000; // a page whose timers have not run for so long may have been asleep
const probeWithin = 1_000; // for a sign of life after a sleep or a change of network
const handshakeLimit = 2_000; // a waiting call replaces a handshake that has taken longer
const statusWithin = 2_000; // for the request that finds out why an upgrade was refused
const refusalsPersist = 60_000; // until a refusal that may be an outage is final
const maxCalls = 1024;
const maxCharacters = 4 << 20;

/** The error of a call, or the cause of a lost connection. */
export class SocketError extends Error {
  /** @param {Problem} problem @param {Outcome} outcome @param {string} [key] */
  constructor(problem, outcome, key) {
    super(outcome === "unknown" ? `the outcome is unknown: ${problem.detail}` : problem.detail);
    this.name = "SocketError";
    this.status = problem.status;
    this.code = problem.code;
    this.outcome = outcome;
    /** Repeat a call to a durable entity with this key to learn its outcome. */
    this.key = key;
  }
}

/**
 * Opens a socket that reconnects until it is closed, or refused for good.
 * @template {Route} [R=Route]
 * @param {Address} address
 * @param {Options} [options]
 * @returns {Socket<R>}
 */
export function connect(address, options) {
  return new Socket(address, options);
}

/**
 * Each method whose name begins with "on" returns a function that ends the subscription.
 * @template {Route} [R=Route]
 */
export class Socket {
  /** @type {Link} */
  #link;
  /** @type {Calls} */
  #calls;
  /** @type {Set<{topic: string, listener: (value: never) => void}>} */
  #subscriptions = new Set();
  /** @type {Map<string, unknown>} the status, the views and the reset of an open connection, by topic */
  #latest = new Map([["status", ["connecting"]]]);

  /** @param {Address} address @param {Options} [options] */
  constructor(address, options = {}) {
    this.#link = new Link(address, options, frame => this.#receive(frame), cause => this.#changed(cause), () => this.#calls.pending);
    this.#calls = new Calls(this.#link, Math.min(options.timeout ?? 60_000, maxTimeout));
  }

  /** @returns {Status} */
  get status() {
    return this.#link.status;
  }

  /**
   * Calls a method or a view, which takes effect at most once. Offline, the call waits. It fails with a SocketError.
   * Methods take effect in the order in which they were called, also if some must be retried. A view does not wait for those retries.
   * @template {keyof R["calls"] & string} N
   * @param {N} name
   * @param {{} extends R["calls"][N]["arg"] ? [arg?: R["calls"][N]["arg"], options?: CallOptions] : [arg: R["calls"][N]["arg"], options?: CallOptions]} rest
   * @returns {Promise<R["calls"][N]["result"]>}
   */
  call(name, ...rest) {
    return this.#calls.add(name, rest[0], rest[1] ?? {});
  }

  /**
   * @template {keyof R["pushes"] & string} N
   * @param {N} name
   * @param {(value: R["pushes"][N]) => void} listener
   */
  onPush(name, listener) {
    return this.#subscribe(`push ${name}`, listener);
  }

  /**
   * Gives the latest result of a watched view, if there is one, and each later one.
   * @template {keyof R["views"] & string} N
   * @param {N} name
   * @param {(value: R["views"][N]) => void} listener
   */
  onView(name, listener) {
    return this.#subscribe(`view ${name}`, listener);
  }

  /**
   * Tells that pushes may be missing. Each connection begins with a reset, and so does a subscription to an open socket.
   * @param {() => void} listener
   */
  onReset(listener) {
    return this.#subscribe("reset", listener);
  }

  /**
   * Gives the current status, each change and each failed attempt to connect. "closed" is final.
   * @param {(status: Status, cause?: SocketError) => void} listener
   */
  onStatus(listener) {
    return this.#subscribe("status", (/** @type {[Status, SocketError?]} */ change) => listener(...change));
  }

  /** Ends the socket for good, and fails the calls that wait. */
  close() {
    this.#link.end(local("closed", "the socket is closed"));
  }

  /** @param {string} topic @param {(value: never) => void} listener */
  #subscribe(topic, listener) {
    const subscription = { topic, listener };
    this.#subscriptions.add(subscription);
    if (this.#latest.has(topic)) notify(listener, this.#latest.get(topic));
    return () => void this.#subscriptions.delete(subscription);
  }

  /** @param {string} topic @param {unknown} [value] */
  #emit(topic, value) {
    for (const s of [...this.#subscriptions]) {
      const outdated = this.#latest.has(topic) && this.#latest.get(topic) !== value; // a listener has closed the socket
      if (s.topic === topic && this.#subscriptions.has(s) && !outdated) notify(s.listener, value);
    }
  }

  /** @param {string} topic @param {unknown} value */
  #update(topic, value) {
    this.#latest.set(topic, value);
    this.#emit(topic, value);
  }

  /** @param {Frame} frame */
  #receive(frame) {
    if (frame.id !== undefined) this.#calls.answer(frame.id, frame);
    else if (frame.reset) this.#update("reset", undefined);
    else if (frame.push) this.#emit(`push ${frame.push}`, frame.value);
    else if (frame.view) this.#update(`view ${frame.view}`, frame.value);
    this.#calls.sendAll();
  }

  /** @param {Problem} [cause] */
  #changed(cause) {
    this.#latest.delete("reset");
    if (cause) this.#calls.interrupt(cause);
    else this.#calls.sendAll();
    this.#update("status", [this.status, cause && new SocketError(cause, "not-handled")]);
  }
}

/**
 * The calls that have no final answer yet. A call that is sent while an earlier one is unanswered is chained: the
 * gateway skips it if that one must be retried.
 */
class Calls {
  #link;
  #timeout;
  /** @type {Map<number, Call>} by rising ID */
  #waiting = new Map();
  #lastID = 0;
  #window = maxCalls; // how many calls may be unanswered: 1 after a failure, and 1 more with each other answer
  #characters = 0;
  /** @type {Problem | undefined} */
  #ended;

  /** @param {Link} link @param {number} timeout */
  constructor(link, timeout) {
    this.#link = link;
    this.#timeout = timeout;
  }

  get pending() {
    return this.#waiting.size > 0;
  }

  /** @param {string} name @param {unknown} arg @param {CallOptions} options @returns {Promise<unknown>} */
  add(name, arg, { key = randomKey(), signal }) {
    return new Promise((resolve, reject) => {
      const id = ++this.#lastID;
      const frame = stringify({ id, call: name, arg, key });
      const refusal = signal?.aborted ? aborted : this.#refusalOf(frame);
      if (refusal) throw new SocketError(refusal, "not-handled", key);
      const abort = () => this.#abandon(call, aborted);
      const timer = setTimeout(() => this.#abandon(call, timedOut), this.#timeout);
      /** @type {Call} */
      const call = {
        name, frame, key, deadline: Date.now() + this.#timeout, sent: false, unsettled: false, renewed: false, failures: 0,
        finish: (error, result) => {
          clearTimeout(timer);
          clearTimeout(call.retry);
          signal?.removeEventListener("abort", abort);
          this.#waiting.delete(id);
          this.#characters -= frame.length;
          if (error) reject(error);
          else resolve(result);
        },
      };
      signal?.addEventListener("abort", abort);
      this.#waiting.set(id, call);
      this.#characters += frame.length;
      this.#link.expectCall();
      this.sendAll();
    });
  }

  /** @param {Call} call @param {Problem} cause */
  #abandon(call, cause) {
    fail(call, cause);
    setTimeout(() => this.sendAll(), 0); // later, because the same signal may abort the next call too
  }

  /** @param {string} frame */
  #refusalOf(frame) {
    const full = this.#waiting.size >= maxCalls || this.#characters + frame.length > maxCharacters;
    return this.#ended ?? (full ? local("queue-full", "the calls that wait are too many or too large") : undefined);
  }

  /** Sends the calls whose turn has come. A view leaves the order if it, or an earlier method, must be retried. */
  sendAll() {
    let retrying = false;
    for (const call of this.#waiting.values()) {
      const isView = this.#link.views.includes(call.name);
      retrying ||= call.failures > 0 && !isView;
      if (call.sent) continue;
      call.unordered = isView && (retrying || call.failures > 0);
      if (call.unordered && call.retry === undefined) call.sent = this.#link.send(`{"unordered":true,${call.frame.slice(1)}`);
    }
    this.#sendInOrder([...this.#waiting.values()].filter(call => !call.unordered));
  }

  /** @param {Call[]} calls */
  #sendInOrder(calls) {
    let unanswered = calls.findIndex(call => !call.sent);
    // A retry ends the skipping, so it waits until the calls behind it have been skipped.
    if (unanswered < 0 || calls.slice(unanswered).some(call => call.sent)) return;
    const window = this.#link.chains ? this.#window : 1;
    for (const call of calls.slice(unanswered)) {
      if (Date.now() >= call.deadline) {
        fail(call, timedOut);
        continue;
      }
      if (call.retry !== undefined || unanswered >= window) return;
      const repeat = call.unsettled ? `"repeat":true,` : ""; // the gateway refuses a repeat that the entity would not recognize
      const chained = unanswered > 0 ? `"chained":true,` : "";
      call.sent = this.#link.send(`{${repeat}${chained}${call.frame.slice(1)}`);
      if (!call.sent) return;
      unanswered++;
    }
  }

  /** @param {number} id @param {Frame} frame */
  answer(id, { result, problem }) {
    const call = this.#waiting.get(id);
    if (!call) return;
    const temporary = problem?.status === 503 || problem?.status === 504;
    if (!call.unordered) this.#window = temporary ? 1 : this.#window + 1;
    if (!problem) return call.finish(undefined, result);
    call.sent = false;
    if (problem.code === "skipped") return;
    if (problem.status >= 500 && problem.status !== 503) call.unsettled = true;
    if (problem.code === "rejected" || problem.code === "key-reused") call.unsettled = false; // each attempt gets these
    if (temporary) {
      this.#retryLater(call, problem);
    } else if (problem.code === "unauthenticated" && !call.renewed) {
      call.renewed = true;
      if (!call.unordered) for (const later of this.#waiting.values()) later.sent = false; // the gateway skips them
      this.#link.reconnect(problem);
    } else {
      fail(call, problem, problem.code === "too-many" ? "not-handled" : "rejected");
    }
  }

  /** Pauses for at least a second under overload. Otherwise it pauses for at most 2 s, because all later methods wait. @param {Call} call @param {Problem} problem */
  #retryLater(call, problem) {
    const pause = backoff(problem.code === "overloaded" ? 3 + call.failures : Math.min(call.failures, 3));
    call.failures++;
    call.retry = setTimeout(() => {
      call.retry = undefined;
      this.sendAll();
    }, pause);
  }

  /** Follows the end of a connection. @param {Problem} cause */
  interrupt(cause) {
    this.#window = maxCalls;
    const sent = [...this.#waiting.values()].filter(call => call.sent);
    const oversized = cause.code === "too-large"; // the gateway has answered all before it, and read none after it
    for (const call of sent) {
      call.sent = false;
      call.unsettled ||= !oversized;
    }
    const largest = oversized && sent.sort((a, b) => bytesOf(b) - bytesOf(a))[0];
    if (largest) fail(largest, cause, "rejected");
    if (this.#link.status !== "closed") return;
    this.#ended = cause;
    for (const call of this.#waiting.values()) fail(call, cause);
  }
}

/** One connection after another. */
class Link {
  /** @type {Status} */
  status = "connecting";
  #address;
  #options;
  #receive;
  #changed;
  #hasCalls;
  #watch;
  #session = randomKey();
  #sessionPasses = false; // no middleware has refused the altered query of the latest connection
  #mayRenew = false; // no token has been refused since a connection was last open
  #resumed = false; // a connection has been open
  /** @type {Attempt | undefined} undefined between two attempts */
  #attempt;
  /** @type {ReturnType<typeof setTimeout> | undefined} for the attempt's silence, or for the next attempt */
  #timer;
  #failures = 0;
  #replaced = 0; // consecutive hanging handshakes; each doubles the limit of the next
  #refusedFor = 0; // the sum of the pauses after consecutive refusals that may be outages

  /** @param {Address} address @param {Options} options @param {(frame: Frame) => void} receive @param {(cause?: Problem) => void} changed @param {() => boolean} hasCalls */
  constructor(address, options, receive, changed, hasCalls) {
    if (!options.WebSocket && !globalThis.WebSocket) throw new TypeError("there is no WebSocket class: use Node.js 22, or the option WebSocket");
    this.#address = address;
    this.#options = options;
    this.#receive = receive;
    this.#changed = changed;
    this.#hasCalls = hasCalls;
    this.#watch = new WakeWatch(() => this.#wake());
    this.#open();
  }

  get chains() {
    return this.#attempt?.chains ?? false;
  }

  get views() {
    return this.#attempt?.views ?? [];
  }

  /** Precedes a new call. The network may have returned since a hanging handshake began, without any event. */
  expectCall() {
    this.#watch.check();
    this.#limitHandshake();
  }

  #limitHandshake() {
    const attempt = this.#attempt;
    const renewing = attempt?.preparing && this.#resumed; // the first token may wait for the user to log in
    if (!attempt || !(renewing || attempt.socket?.readyState === 0)) return;
    const limit = Math.min(handshakeLimit * 2 ** this.#replaced, maxSilence);
    this.#after(attempt.heardAt + limit - Date.now(), () => {
      this.#replaced++;
      this.#reopen(local("silent", "the handshake hangs while a call waits"));
    });
  }

  /** Follows a sleep or the return of the network. An open connection is kept only if it still answers. */
  #wake() {
    const attempt = this.#attempt;
    const cause = local("silent", "the connection has not survived a sleep or a change of network");
    this.#failures = 0;
    if (this.status === "closed" || attempt?.probing) return;
    if (!attempt) return this.#open();
    if (this.status !== "open") return this.#reopen(cause);
    if (!attempt.chains && this.#hasCalls()) return; // without a session, the gateway is silent during a call
    this.send(attempt.chains ? "{}" : `{"id":0}`); // without a session, the answer is an error
    attempt.probing = true;
    const overdue = Date.now() - attempt.heardAt > maxSilence; // it is dead, unless its messages are already queued
    this.#after(overdue ? probeWithin / 10 : probeWithin, () => this.#reopen(cause));
  }

  /** Reconnects without a pause. @param {Problem} cause */
  #reopen(cause) {
    this.#drop("connecting");
    this.#open();
    this.#changed(cause);
  }

  /** Reports whether the frame may have left. @param {string} frame */
  send(frame) {
    const socket = this.#attempt?.socket;
    if (this.status !== "open" || socket?.readyState !== 1 || this.#attempt?.probing) return false;
    socket.send(frame);
    return true;
  }

  /** @param {Problem} cause @param {boolean} provisional It is a refusal that is final if it persists. */
  reconnect(cause, provisional = false) {
    if (cause.code === "unauthenticated") this.#mayRenew = false;
    if (provisional && this.#refusedFor >= refusalsPersist) return this.end(cause);
    if (Date.now() - (this.#attempt?.openedAt ?? Infinity) >= stableAfter) this.#failures = 0;
    this.#drop("connecting");
    const pause = backoff(this.#failures++);
    this.#refusedFor = provisional ? this.#refusedFor + pause : 0;
    this.#replaced = 0;
    this.#after(pause, () => this.#open());
    this.#changed(cause);
  }

  /** @param {Problem} cause */
  end(cause) {
    if (this.status === "closed") return;
    this.#watch.stop();
    this.#drop("closed");
    this.#changed(cause);
  }

  /** @param {Status} status */
  #drop(status) {
    const socket = this.#attempt?.socket;
    this.status = status;
    this.#attempt = undefined;
    clearTimeout(this.#timer);
    socket?.close(1000);
  }

  /** Replaces the timer. @param {number} delay @param {() => void} action */
  #after(delay, action) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(action, Math.max(delay, 0));
  }

  #expectFrame() {
    this.#after(maxSilence, () => this.reconnect(local("silent", "nothing has arrived for 30 s")));
  }

  #open(withSession = true) {
    const attempt = { heardAt: Date.now(), preparing: true };
    this.#attempt = attempt;
    this.#expectFrame();
    this.#credentials().then(
      ({ url, protocols }) => this.#attempt === attempt && this.#dial(url, protocols, withSession),
      error => this.#attempt === attempt && this.reconnect(local("no-credentials", `the address or the token is unavailable: ${error}`)),
    );
  }

  async #credentials() {
    const url = typeof this.#address === "function" ? await this.#address() : this.#address;
    const token = await this.#options.token?.();
    return { url, protocols: token ? protocolsOf(token) : [] };
  }

  /** @param {string | URL} url @param {string[]} protocols @param {boolean} withSession */
  #dial(url, protocols, withSession) {
    /** @type {WebSocket} */
    let socket;
    /** @type {URL} */
    let absolute;
    let altered = false;
    try {
      absolute = new URL(url, globalThis.location?.href);
      altered = withSession && absolute.search !== "";
      if (withSession) absolute.search += `${absolute.search && "&"}troupe-session=${this.#session}${this.#resumed ? ".resumed" : ""}.parts`;
      socket = new (this.#options.WebSocket ?? WebSocket)(absolute.href.replace(/^http/, "ws"), protocols);
    } catch { // its text may have the token
      return this.end(local("invalid", "the address is invalid or insecure"));
    }
    /** @type {Attempt} */
    const attempt = { socket, altered, heardAt: Date.now() };
    this.#attempt = attempt;
    this.#expectFrame();
    if (this.#hasCalls()) this.#limitHandshake();
    const isCurrent = () => this.#attempt === attempt;
    const lost = (/** @type {number} */ code) => {
      if (this.#mayHaveBrokenSignature(attempt)) this.#open(false);
      else if (attempt.upgraded) this.#lost(attempt, code);
      else this.#explain(absolute, protocols);
    };
    socket.onopen = () => isCurrent() && this.#heard(attempt);
    socket.onmessage = event => isCurrent() && this.#read(attempt, event.data);
    socket.onclose = event => isCurrent() && lost(event.code);
    socket.onerror = () => isCurrent() && lost(1006); // Node.js may report no close after it
  }

  /** A middleware, and the authorization function of an older gateway, see the session in the query. @param {Attempt} attempt */
  #mayHaveBrokenSignature({ altered, upgraded, closing }) {
    if (!altered || this.status === "open") return false;
    if (!upgraded) return !this.#sessionPasses;
    return !closing?.provisional && ["unauthenticated", "forbidden"].includes(closing?.problem?.code ?? "");
  }

  /** @param {Attempt} attempt */
  #heard(attempt) {
    this.#sessionPasses = attempt.altered ?? false;
    attempt.heardAt = Date.now();
    attempt.upgraded = true;
    attempt.probing = false;
    this.#watch.note();
    this.#expectFrame();
  }

  /** @param {Attempt} attempt @param {string} message */
  #read(attempt, message) {
    this.#heard(attempt);
    const parts = attempt.parts ?? { missing: 1, text: "" };
    parts.text += message;
    parts.missing--;
    if (parts.missing > 0) return;
    const frame = parse(parts.text, this.#options.bigint);
    if (!frame) return this.reconnect(local("invalid", "a frame is not a JSON object"));
    attempt.parts = frame.parts ? { missing: frame.parts, text: "" } : undefined;
    if (frame.chains) attempt.chains = true;
    if (frame.views) attempt.views = frame.views;
    if (frame.problem && frame.id === undefined) attempt.closing = frame;
    if (frame.reset && this.status === "connecting") {
      attempt.openedAt = Date.now();
      this.#resumed = this.#mayRenew = true;
      this.#refusedFor = this.#replaced = 0;
      this.status = "open";
      this.#changed();
    }
    if (this.status === "open") this.#receive(frame);
  }

  /** @param {Attempt} attempt @param {number} closeCode */
  #lost({ closing }, closeCode) {
    const cause = closing?.problem ?? disconnected(closeCode);
    if (isFinal(cause, this.status === "open", this.#mayRenew) && !closing?.provisional) this.end(cause);
    else this.reconnect(cause, closing?.provisional);
  }

  /** Follows a failed upgrade. A browser hides its status, so this asks for the same URL over HTTP. @param {URL} url @param {string[]} protocols */
  async #explain(url, protocols) {
    const attempt = { heardAt: Date.now() };
    this.#attempt = attempt;
    this.#expectFrame();
    const response = await probe(url.href.replace(/^ws/, "http"), protocols);
    const status = response?.status ?? 0;
    if (this.#attempt !== attempt) return;
    if (status < 400 || status === 426) return this.reconnect(disconnected(1006)); // 426 is the answer of a healthy gateway
    this.#sessionPasses &&= status !== 401 && status !== 403; // the server may have been rolled back
    // A refusal may be due only to a token that the server has not restored, or to the missing headers of a custom class.
    const sameCredentials = (protocols.length === 0 || response?.headers.has("Troupe-Protocol")) && !this.#options.WebSocket;
    const cause = { status, code: "upgrade-refused", detail: `the server has refused the connection with the status ${status}` };
    this.reconnect(cause, sameCredentials && (status === 401 || status === 403));
  }
}

/** Calls a function when the network returns, or when the wall clock shows that the page has not run for a while. */
class WakeWatch {
  #wake;
  #ranAt = Date.now();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** @param {() => void} wake */
  constructor(wake) {
    this.#wake = wake;
    globalThis.addEventListener?.("online", wake);
    this.#tick();
  }

  #tick() {
    this.#timer = setTimeout(() => this.#tick(), 1000);
    this.check();
  }

  /** Records that the page is running. */
  note() {
    this.#ranAt = Date.now();
  }

  check() {
    const slept = Date.now() - this.#ranAt > sleepGap;
    this.note();
    if (slept) this.#wake();
  }

  stop() {
    globalThis.removeEventListener?.("online", this.#wake);
    clearTimeout(this.#timer);
  }
}

/** Returns undefined without a readable response. @param {string} url @param {string[]} protocols @returns {Promise<Response | undefined>} */
async function probe(url, protocols) {
  const headers = protocols.length > 0 ? { "Troupe-Protocol": protocols.join(", ") } : undefined;
  try {
    const response = await fetch(url, { ...(headers && { headers }), credentials: "include", cache: "no-store", redirect: "manual", signal: AbortSignal.timeout(statusWithin) });
    await response.body?.cancel();
    return response;
  } catch {
    return headers && probe(url, []); // another origin may not allow the header
  }
}

/** Encodes a token that is no valid subprotocol. The gateway decodes it. @param {string} token */
function protocolsOf(token) {
  if (/^[\w!#$%&'*+.^`|~-]+$/.test(token) && token !== "bearer") return ["bearer", token];
  const base64 = btoa(String.fromCharCode(...new TextEncoder().encode(token)));
  return ["bearer.base64url", base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")];
}

/** Reports whether another connection would be refused too. @param {Problem} cause @param {boolean} wasOpen @param {boolean} mayRenew */
function isFinal({ status, code }, wasOpen, mayRenew) {
  const mayPass = ["too-many", "slow-body"].includes(code) || (wasOpen && code === "too-large") || (mayRenew && code === "unauthenticated");
  return status >= 400 && status < 500 && !mayPass;
}

/** @param {Call} call @param {Problem} problem @param {Outcome} outcome of its last attempt */
function fail(call, problem, outcome = "not-handled") {
  call.finish(new SocketError(problem, call.sent || call.unsettled ? "unknown" : outcome, call.key));
}

/** A listener's error must not stop the others. @param {(value: never) => unknown} listener @param {unknown} value */
async function notify(listener, value) {
  try {
    await listener(/** @type {never} */ (value));
  } catch (error) {
    (globalThis.reportError ?? console.error)(error);
  }
}

/** JSON.parse and JSON.stringify lack BigInt, which passes through them as a string with this prefix. It never leaves the page. */
const bigintMark = randomKey();
const markedBigints = new RegExp(`"${bigintMark}(-?\\d+)"`, "g");
const stringsAndNumbers = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** @param {string} data @param {boolean} [bigint] @returns {Frame | undefined} */
function parse(data, bigint) {
  try {
    if (!bigint || !/\d{16}/.test(data)) return JSON.parse(data);
    const marked = data.replace(stringsAndNumbers, text => (/^-?\d+$/.test(text) && !Number.isSafeInteger(Number(text)) ? `"${bigintMark}${text}"` : text));
    return JSON.parse(marked, (_, /** @type {unknown} */ value) => (typeof value === "string" && value.startsWith(bigintMark) ? BigInt(value.slice(bigintMark.length)) : value));
  } catch {
    return undefined;
  }
}

/** Writes a BigInt exactly, and lists the numbers that may be rounded 64-bit integers. The gateway refuses those for an integer. @param {{id: number, call: string, arg: unknown, key: string}} frame */
function stringify(frame) {
  /** @type {Set<number>} */
  const inexact = new Set();
  const marked = JSON.stringify(frame, (_, /** @type {unknown} */ value) => {
    const rounded = typeof value === "number" && Math.abs(value) >= 2 ** 53 && Math.abs(value) <= 2 ** 64;
    if (rounded) inexact.add(value);
    return typeof value === "bigint" ? `${bigintMark}${value}` : value;
  });
  const text = marked.replace(markedBigints, "$1");
  return inexact.size > 0 ? `{"inexact":${JSON.stringify([...inexact])},${text.slice(1)}` : text;
}

/** Doubles from 250 ms to 10 s. Half is random, so that the clients of a failed node do not return together. @param {number} failures */
function backoff(failures) {
  return (Math.min(250 * 2 ** failures, 10_000) * (1 + Math.random())) / 2;
}

/** crypto.randomUUID is missing on pages without HTTPS. */
function randomKey() {
  return Array.from(crypto.getRandomValues(new Uint32Array(4)), n => n.toString(36)).join("-");
}

/** @param {Call} call */
function bytesOf(call) {
  return new TextEncoder().encode(call.frame).length;
}

/** @param {string} code @param {string} detail @returns {Problem} */
function local(code, detail) {
  return { status: 0, code, detail };
}

/** @param {number} closeCode */
function disconnected(closeCode) {
  return local("disconnected", `the connection has ended with the code ${closeCode}`);
}

const aborted = local("aborted", "the call was aborted");
const timedOut = local("timeout", "the call has no answer in time");
