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
 * @property {typeof WebSocket} [WebSocket] Replaces the global class.
 */

/** @typedef {string | URL | (() => string | URL | Promise<string | URL>)} Address A function is called for each connection. */
/** @typedef {{key?: string, signal?: AbortSignal}} CallOptions The idempotency key is random by default. */
/** @typedef {"connecting" | "open" | "closed"} Status */
/** @typedef {"rejected" | "not-handled" | "unknown"} Outcome Only with "unknown" may a call have taken effect. */
/** @typedef {{status: number, code: string, detail: string}} Problem The status is 0 unless it comes from the gateway. */
/** @typedef {{id?: number, result?: unknown, problem?: Problem, reset?: boolean, push?: string, view?: string, value?: unknown}} Frame */

/**
 * @typedef {object} Call
 * @property {string} frame
 * @property {string} key
 * @property {number} deadline By the wall clock, which goes on while the device sleeps.
 * @property {boolean} sent The current connection owes its answer.
 * @property {boolean} unsettled An earlier attempt may have taken effect.
 * @property {boolean} renewed It has caused a reconnection for fresh credentials.
 * @property {number} failures
 * @property {ReturnType<typeof setTimeout>} [retry]
 * @property {(error: SocketError | undefined, result?: unknown) => void} finish
 */

const maxSilence = 30_000; // the gateway sends a frame at least every 15 s
const stableAfter = 5_000; // a connection that has lasted so long resets the backoff
const maxTimeout = 50 * 60_000; // a service may forget a key after an hour
const retrySpacing = 100; // between the retries of refused calls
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
  #link;
  #calls;
  /** @type {Set<{topic: string, listener: (value: never) => void}>} */
  #subscriptions = new Set();
  /** @type {Map<string, unknown>} the status and the views, by topic */
  #latest = new Map([["status", ["connecting"]]]);

  /** @param {Address} address @param {Options} [options] */
  constructor(address, options = {}) {
    this.#link = new Link(address, options, frame => this.#receive(frame), cause => this.#changed(cause));
    this.#calls = new Calls(this.#link, Math.min(options.timeout ?? 60_000, maxTimeout));
  }

  /** @returns {Status} */
  get status() {
    return this.#link.status;
  }

  /**
   * Calls a method or a view, which takes effect at most once. Offline, the call waits. It fails with a SocketError.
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
   * Tells that pushes may be missing. Each connection begins with a reset.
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
    else if (frame.reset) this.#emit("reset");
    else if (frame.push) this.#emit(`push ${frame.push}`, frame.value);
    else if (frame.view) this.#update(`view ${frame.view}`, frame.value);
  }

  /** @param {Problem} [cause] */
  #changed(cause) {
    if (cause) this.#calls.interrupt(cause);
    else this.#calls.sendAll();
    this.#update("status", [this.status, cause && new SocketError(cause, "not-handled")]);
  }
}

/** The calls that have no final answer yet. */
class Calls {
  #link;
  #timeout;
  /** @type {Map<number, Call>} by rising ID */
  #waiting = new Map();
  #lastID = 0;
  #lastRetryAt = 0;
  #characters = 0;
  /** @type {Problem | undefined} */
  #ended;

  /** @param {Link} link @param {number} timeout */
  constructor(link, timeout) {
    this.#link = link;
    this.#timeout = timeout;
  }

  /** @param {string} name @param {unknown} arg @param {CallOptions} options @returns {Promise<unknown>} */
  add(name, arg, { key = randomKey(), signal }) {
    return new Promise((resolve, reject) => {
      const id = ++this.#lastID;
      const frame = JSON.stringify({ id, call: name, arg, key });
      const refusal = signal?.aborted ? aborted : this.#refusalOf(frame);
      if (refusal) throw new SocketError(refusal, "not-handled", key);
      const abort = () => fail(call, aborted);
      const timer = setTimeout(() => fail(call, timedOut), this.#timeout);
      /** @type {Call} */
      const call = {
        frame, key, deadline: Date.now() + this.#timeout, sent: false, unsettled: false, renewed: false, failures: 0,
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
      this.#send(call);
    });
  }

  /** @param {string} frame */
  #refusalOf(frame) {
    const full = this.#waiting.size >= maxCalls || this.#characters + frame.length > maxCharacters;
    return this.#ended ?? (full ? local("queue-full", "the calls that wait are too many or too large") : undefined);
  }

  sendAll() {
    for (const call of this.#waiting.values()) this.#send(call);
  }

  /** @param {Call} call */
  #send(call) {
    clearTimeout(call.retry);
    if (Date.now() > call.deadline) return fail(call, timedOut);
    // The gateway refuses a repeat that the entity would not recognize.
    call.sent = this.#link.send(call.unsettled ? `{"repeat":true,${call.frame.slice(1)}` : call.frame);
  }

  /** @param {number} id @param {Frame} frame */
  answer(id, { result, problem }) {
    const call = this.#waiting.get(id);
    if (!call) return;
    if (!problem) {
      this.#lastRetryAt -= 2 * retrySpacing; // the service has room again
      return call.finish(undefined, result);
    }
    call.sent = false;
    if (problem.status >= 500 && problem.status !== 503) call.unsettled = true;
    if (problem.code === "rejected" || problem.code === "key-reused") call.unsettled = false; // each attempt gets these
    if (problem.code === "overloaded") {
      call.retry = setTimeout(() => this.#send(call), this.#pauseAfterRefusal(call));
    } else if (problem.status === 503 || problem.status === 504) {
      call.retry = setTimeout(() => this.#send(call), backoff(call.failures++));
    } else if (problem.code === "unauthenticated" && !call.renewed) {
      call.renewed = true;
      this.#link.reconnect(problem);
    } else {
      fail(call, problem, problem.code === "too-many" ? "not-handled" : "rejected");
    }
  }

  /** Returns at least a second, and spaces the retries of all refused calls, so that they do not multiply the load. @param {Call} call */
  #pauseAfterRefusal(call) {
    const now = Date.now();
    const at = Math.max(now + backoff(3 + call.failures++), this.#lastRetryAt + retrySpacing);
    if (at < call.deadline) this.#lastRetryAt = Math.max(now + 1000, this.#lastRetryAt + retrySpacing);
    return at - now;
  }

  /** Follows the end of a connection. @param {Problem} cause */
  interrupt(cause) {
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
  /** @type {{socket?: WebSocket, openedAt?: number, problem?: Problem} | undefined} undefined between two attempts */
  #attempt;
  /** @type {ReturnType<typeof setTimeout> | undefined} for the attempt's silence, or for the next attempt */
  #timer;
  #failures = 0;
  #online = () => {
    if (!this.#attempt) this.#open();
  };

  /** @param {Address} address @param {Options} options @param {(frame: Frame) => void} receive @param {(cause?: Problem) => void} changed */
  constructor(address, options, receive, changed) {
    if (!options.WebSocket && !globalThis.WebSocket) throw new TypeError("there is no WebSocket class: use Node.js 22, or the option WebSocket");
    this.#address = address;
    this.#options = options;
    this.#receive = receive;
    this.#changed = changed;
    globalThis.addEventListener?.("online", this.#online);
    this.#open();
  }

  /** Reports whether the frame may have left. @param {string} frame */
  send(frame) {
    const socket = this.#attempt?.socket;
    if (this.status !== "open" || socket?.readyState !== 1) return false;
    socket.send(frame);
    return true;
  }

  /** @param {Problem} cause */
  reconnect(cause) {
    if (Date.now() - (this.#attempt?.openedAt ?? Infinity) >= stableAfter) this.#failures = 0;
    this.#drop("connecting");
    this.#timer = setTimeout(() => this.#open(), backoff(this.#failures++));
    this.#changed(cause);
  }

  /** @param {Problem} cause */
  end(cause) {
    if (this.status === "closed") return;
    globalThis.removeEventListener?.("online", this.#online);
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

  #expectFrame() {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.reconnect(local("silent", "nothing has arrived for 30 s")), maxSilence);
  }

  #open() {
    const attempt = {};
    this.#attempt = attempt;
    this.#expectFrame();
    this.#credentials().then(
      ({ url, protocols }) => this.#attempt === attempt && this.#dial(url, protocols),
      error => this.#attempt === attempt && this.reconnect(local("no-credentials", `the address or the token is unavailable: ${error}`)),
    );
  }

  async #credentials() {
    const url = typeof this.#address === "function" ? await this.#address() : this.#address;
    const token = await this.#options.token?.();
    return { url, protocols: token ? ["bearer", token] : [] };
  }

  /** @param {string | URL} url @param {string[]} protocols */
  #dial(url, protocols) {
    /** @type {WebSocket} */
    let socket;
    try {
      const absolute = new URL(url, globalThis.location?.href).href.replace(/^http/, "ws");
      socket = new (this.#options.WebSocket ?? WebSocket)(absolute, protocols);
    } catch { // its text may have the token
      return this.end(local("invalid", "the address is invalid or insecure, or the token is no valid subprotocol"));
    }
    this.#attempt = { socket };
    const isCurrent = () => this.#attempt?.socket === socket;
    socket.onmessage = event => isCurrent() && this.#read(event.data);
    socket.onclose = event => isCurrent() && this.#lost(event.code);
    socket.onerror = () => isCurrent() && this.#lost(1006); // Node.js may report no close after it
  }

  /** @param {string} data */
  #read(data) {
    const frame = parse(data);
    if (!frame || !this.#attempt) return this.reconnect(local("invalid", "a frame is not a JSON object"));
    this.#expectFrame();
    if (frame.problem && frame.id === undefined) this.#attempt.problem = frame.problem;
    if (frame.reset && this.status === "connecting") {
      this.#attempt.openedAt = Date.now();
      this.status = "open";
      this.#changed();
    }
    if (this.status === "open") this.#receive(frame);
  }

  /** @param {number} closeCode */
  #lost(closeCode) {
    const cause = this.#attempt?.problem ?? local("disconnected", `the connection has ended with the code ${closeCode}`);
    if (isFinal(cause, this.status === "open")) this.end(cause);
    else this.reconnect(cause);
  }
}

/** Reports whether another connection would be refused too. @param {Problem} cause @param {boolean} wasOpen */
function isFinal({ status, code }, wasOpen) {
  const mayPass = ["too-many", "slow-body"].includes(code) || (wasOpen && ["unauthenticated", "too-large"].includes(code));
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

/** @param {string} data @returns {Frame | undefined} */
function parse(data) {
  try {
    return JSON.parse(data);
  } catch {
    return undefined;
  }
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

const aborted = local("aborted", "the call was aborted");
const timedOut = local("timeout", "the call has no answer in time");
