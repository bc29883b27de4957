// Makes requests to the management API, with the token once it is known.

const storageKey = `troupe-token:${location.pathname}`;
const timeoutSeconds = 10;

/** A browser may forbid storage, and the token then lasts until a reload. */
function storage() {
  try {
    return sessionStorage;
  } catch {
    return undefined;
  }
}

let token = storage()?.getItem(storageKey) ?? "";

export const hasToken = () => token !== "";

/** @param {string} entered empty to forget the token @param {boolean} remember whether it outlasts a reload of this tab */
export function useToken(entered, remember) {
  token = entered;
  if (remember) storage()?.setItem(storageKey, token);
  else storage()?.removeItem(storageKey);
}

/** A response that is not a success. */
export class Refused extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** The node wants its token. */
export class Unauthorized extends Error {}

/** @param {unknown} error */
export const reason = (error) => (error instanceof Error ? error.message : String(error));

/** Fetches a whole response, and replaces the browser's text for a timeout. @param {string} url @param {RequestInit} options */
async function exchange(url, options) {
  const signal = AbortSignal.timeout(timeoutSeconds * 1000);
  try {
    const response = await fetch(url, { ...options, signal });
    return { response, text: await response.text() };
  } catch (error) {
    const cause = signal.aborted ? `The node did not answer within ${timeoutSeconds} s.` : "The node cannot be reached.";
    throw new Error(cause + (options.method ? " The change may still take effect." : ""), { cause: error });
  }
}

/**
 * Returns the body of a successful response, and throws otherwise. It forgets a token that the node refuses.
 * @param {string} path relative to the base path @param {RequestInit} [options]
 */
export async function request(path, options, bearer = token) {
  const { response, text } = await exchange(`../${path}`, { ...options, headers: bearer ? { Authorization: `Bearer ${bearer}` } : {} });
  if (response.headers.get("WWW-Authenticate")?.includes('realm="troupe"')) { // a proxy's own 401 has another challenge
    if (bearer === token) useToken("", false);
    throw new Unauthorized(bearer ? "The node did not accept that token." : "This needs the token.");
  }
  if (response.status === 200) return text;
  throw new Refused(response.status, text.startsWith('{"message":') ? JSON.parse(text).message : `${response.status} ${text.slice(0, 200)}`);
}

/** @template T @param {string} path @param {RequestInit} [options] @returns {Promise<T>} */
export const json = async (path, options) => JSON.parse(await request(path, options));

/** @template [T={message?: string}] @param {string} path @param {Record<string, string>} form @returns {Promise<T>} */
export const put = (path, form) => json(path, { method: "PUT", body: new URLSearchParams(form) });

/** @param {string} path @returns {Promise<{message?: string}>} */
export const remove = (path) => json(path, { method: "DELETE" });

/**
 * Reads a list until it has the wanted number of items. A node that finds few matches answers with a short
 * page, so that takes several requests, up to a limit.
 * @template T
 * @param {string} path with a query @param {string} field of the list in a response @param {number} wanted
 * @returns {Promise<{items: T[], next: string}>} next is empty at the end
 */
export async function collect(path, field, wanted, next = "") {
  const maxRequests = 5;
  /** @type {T[]} */
  const items = [];
  for (let requests = 0; requests === 0 || (next && items.length < wanted && requests < maxRequests); requests++) {
    /** @type {Record<string, T[]> & {next?: string | number, last?: boolean}} */
    const page = await json(`${path}&limit=${wanted - items.length}${next && `&after=${encodeURIComponent(next)}`}`);
    items.push(...page[field]);
    next = page.last ? "" : String(page.next || "");
  }
  return { items, next };
}

/** Returns a new idempotency key. */
export const newKey = () => crypto.getRandomValues(new Uint32Array(4)).join("-");
