// The management API. The types mirror those of the Go package.

/**
 * @typedef {{shardId: string, numEntities: number}} Shard
 * @typedef {{name: string, shards: Shard[], queued: number, handler?: number[], commit?: number[],
 *   hot?: {id: string, perSecond: number}[],
 *   slow?: {id: string, messageType?: string, since: string}[]}} EntityType
 * @typedef {{task: string, caller: string, number: number, since: string, error?: string}} TaskAttempt
 * @typedef {{name: string, running: number, queued: number, limited?: number, failing: number, gaveUp: number,
 *   attempts: {succeeded: number}, oldest?: TaskAttempt, failure?: TaskAttempt}} Task
 * @typedef {{address: string, uid: string, status: string, roles?: string[], release?: string, leader: boolean,
 *   reachable: boolean, drained: boolean, at?: string, error?: string, types?: EntityType[],
 *   tasks?: Task[]}} Member
 * @typedef {{what: string, why: string, since?: string, act?: string,
 *   on: {node: string, why: string}[], nodes?: string[]}} Wait
 * @typedef {{at: string, text: string, warning: boolean}} Entry
 * @typedef {{name: string, mode: string, unread: number, lagSeconds: number,
 *   failure?: string}} Projection
 * @typedef {{name: string, numbers: string[], held: number, waiting: number, overrides?: string}} Limit
 * @typedef {{cluster: string, self: string, at: string, nodes: Member[], problems?: Wait[],
 *   timeline?: Entry[], inbox?: {pending: number, deadLetters: number}[],
 *   projections?: Projection[], limits?: Limit[], bucketSeconds: number[]}} Overview
 * @typedef {{id: number, type: string, entity: string, error: string}} DeadLetter
 * @typedef {{shardId?: string, home?: string, problem?: string, idle?: boolean, summary?: string, at: string,
 *   accounts: {node: string, part: string, state?: string, error?: string, waits: Wait[]}[]}} Why
 * @typedef {{text: string, truncated?: boolean}} Excerpt
 * @typedef {{seq: number, deleted?: boolean, state?: Excerpt, stateSeq?: number, stateError?: string,
 *   events: {seq: number, name: string, data?: Excerpt}[], moreReminders?: boolean, moreMessages?: boolean,
 *   reminders: {name: string, method?: string, due: string, repeat?: string, attempts?: number, error?: string}[],
 *   messages: {method?: string, argument?: Excerpt, sent: string, due?: string, attempts?: number, error?: string}[]}} Stored
 * @typedef {{name: string, runs: Record<string, number>, undeclared?: boolean}} Workflow
 * @typedef {{runs: {id: string, queryId: string, since: string, started?: string}[], next?: string}} Runs
 * @typedef {{name: string, kind: string, target?: string, began: string, ended?: string, due?: string,
 *   failures?: number, error?: string, executing?: string, result?: Excerpt,
 *   key?: string, unhosted?: boolean, targetType?: string, targetQueryId?: string,
 *   retried?: {number: number, began: string, ended: string, retry: string, error: string}[]}} Step
 * @typedef {{at: string, status: string, version: number, started: string, ended?: string, stalled?: string,
 *   cancelling?: boolean, error?: string, payloads: boolean, input?: Excerpt, result?: Excerpt,
 *   signals?: {name: string, sent: string, value?: Excerpt}[], queued: number,
 *   failing?: boolean, held?: boolean, progress?: Excerpt, deadline?: string, continued?: number,
 *   total: number, troubled: number, steps: Step[]}} Run
 * @typedef {{message: string, repeated?: Step[], total?: number}} Changed
 */

/** The token, once the user has entered it. It is not stored. */
let token = "";

/** @param {string} entered */
export function useToken(entered) {
  token = entered;
}

export const hasToken = () => token !== "";

/** The node has no token, so it shows no stored data and changes nothing. */
export class Forbidden extends Error {}

/** Any other response that is not a success. */
export class Refused extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

export class Unauthorized extends Error {
  /** Whether the request carried a token. */
  rejected = token !== "";
}

const timeoutSeconds = 10;

/** Fetches a whole response, and replaces the browser's text for a timeout. @param {string} url @param {RequestInit} options */
async function exchange(url, options) {
  const signal = AbortSignal.timeout(timeoutSeconds * 1000);
  try {
    const response = await fetch(url, { ...options, signal });
    const text = await response.text();
    return { response, text };
  } catch (error) {
    if (!signal.aborted) throw error;
    const outcome = options.method ? " The change may still take effect." : "";
    throw new Error(`The node did not answer within ${timeoutSeconds} s.${outcome}`);
  }
}

/**
 * Returns the body of a successful response, and throws otherwise.
 * @param {string} path relative to the base path
 * @param {RequestInit} [options]
 */
export async function request(path, options) {
  const headers = token ? { Authorization: `Bearer ${token}` } : undefined;
  const { response, text } = await exchange(`../${path}`, { headers, ...options });
  // A proxy's own 401 has another challenge.
  if (response.headers.get("WWW-Authenticate")?.includes('realm="troupe"')) throw new Unauthorized(`401 ${text.slice(0, 200)}`);
  if (response.status === 405) throw new Forbidden("This node is read-only: it has no token.");
  if (response.status === 403) throw new Forbidden(messageOf(text) ?? `403 ${text.slice(0, 200)}`);
  if (!response.ok) throw new Refused(response.status, messageOf(text) ?? `${response.status} ${text.slice(0, 200)}`);
  return text;
}

/** @param {string} body @returns {string | undefined} */
export function messageOf(body) {
  return body.startsWith('{"message":') ? JSON.parse(body).message : undefined;
}

/** @param {unknown} error */
export const reason = (error) => (error instanceof Error ? error.message : String(error));

/** @returns {Promise<Overview>} */
export const overview = async () => JSON.parse(await request("cluster/overview?measure=true"));

/** @returns {Promise<DeadLetter[]>} */
export const deadLetters = async () => JSON.parse(await request("dead-letters?limit=20")).deadLetters;

/** @param {string} type @param {string} queryId @returns {Promise<Why>} */
export const why = async (type, queryId) => JSON.parse(await request(`why?type=${encodeURIComponent(type)}&id=${queryId}`));

/** @param {string} type @param {string} queryId @returns {Promise<Stored>} */
export const stored = async (type, queryId) => JSON.parse(await request(`entity?type=${encodeURIComponent(type)}&id=${queryId}`));

/** This and a workflow's name are the entity type of its runs. */
export const workflowPrefix = "workflow.";

/** @returns {Promise<Workflow[]>} */
export const workflows = async () => JSON.parse(await request("workflows")).workflows;

/** The statuses that runs are counted and listed by. */
export const statuses = ["running", "waiting", "failing", "stalled", "succeeded", "failed", "cancelled", "terminated"];

/** @param {string} entered a token, or "" for that of the page */
const bearer = (entered) => (entered ? { headers: { Authorization: `Bearer ${entered}` } } : {});

/** @param {string} name @param {string} status @param {string} prefix @param {string} after @param {number} limit @returns {Promise<Runs>} */
export async function runs(name, status, prefix, after, limit, entered = "") {
  const query = new URLSearchParams({ status, prefix, after, limit: String(limit) });
  /** @type {Runs} */
  const page = JSON.parse(await request(`workflows/${encodeURIComponent(name)}?${query}`, bearer(entered)));
  // Behind a load balancer, an older node may answer, which ignores the prefix.
  return { ...page, runs: page.runs.filter((r) => new URLSearchParams(`id=${r.queryId}`).get("id")?.startsWith(prefix)) };
}

/** @param {string} name @param {string} queryId */
const runPath = (name, queryId) => `workflows/${encodeURIComponent(name)}/run?id=${queryId}`;

/** @param {string} name @param {string} queryId @param {string} page more of the query @returns {Promise<Run>} */
export const run = async (name, queryId, page) => JSON.parse(await request(runPath(name, queryId) + page));

/** @param {string} name @param {string} queryId @param {Record<string, string>} form @param {string} entered @returns {Promise<Changed>} */
export const changeRun = async (name, queryId, form, entered) =>
  JSON.parse(await request(runPath(name, queryId), { ...bearer(entered), method: "PUT", body: new URLSearchParams(form) }));
