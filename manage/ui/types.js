// The responses of the management API. They mirror the types of the Go package.

/**
 * @typedef {{shardId: string, numEntities: number}} Shard
 * @typedef {{name: string, shards: Shard[], queued: number,
 *   hot?: {id: string, perSecond: number}[],
 *   slow?: {id: string, messageType?: string, since: string}[]}} EntityType
 * @typedef {{task: string, caller: string, number: number, since: string, error?: string}} TaskAttempt
 * @typedef {{name: string, running: number, queued: number, limited?: number, failing: number, gaveUp: number,
 *   attempts: {succeeded: number, failed?: number}, oldest?: TaskAttempt, failure?: TaskAttempt}} TaskKind
 * @typedef {{id: string, status: string, callerType?: string, callerQueryId?: string, began?: string, limit?: string,
 *   failures?: number, error?: string, argument?: Excerpt, runType?: string, runQueryId?: string}} Task
 * @typedef {{address: string, uid: string, status: string, roles?: string[], release?: string, leader: boolean,
 *   reachable: boolean, drained: boolean, at?: string, error?: string, types?: EntityType[],
 *   tasks?: TaskKind[]}} Member
 * @typedef {{what: string, why: string, since?: string, act?: string,
 *   on: {node: string, why: string}[], nodes?: string[],
 *   about?: {type?: string, queryId?: string, status?: string, held?: number, group?: string, actions?: string[]}}} Wait
 * @typedef {{limit: string, key: string, queryKey?: string, waiting: number, paused?: boolean}} BusyKey
 * @typedef {{at: string, text: string, warning: boolean}} Entry
 * @typedef {{name: string, mode: string, unread: number, lagSeconds: number,
 *   failure?: string}} Projection
 * @typedef {{name: string, numbers: string[], held: number, waiting: number, overrides?: string}} Limit
 * @typedef {{cluster: string, self: string, at: string, nodes: Member[], problems?: Wait[],
 *   timeline?: Entry[], inbox?: {pending: number, oldest?: string, deadLetters: number}[],
 *   projections?: Projection[], limits?: Limit[], lost?: Wait[], busyKeys?: BusyKey[], versions?: Record<string, string>,
 *   uptimeSeconds?: Record<string, number>, unchecked?: string[], repairable?: string[]}} Overview
 * @typedef {{id: number, type: string, entity: string, queryId: string, method?: string, argument?: Excerpt,
 *   sent: string, failed: string, attempts: number, error: string}} DeadLetter
 * @typedef {{type: string, method: string, cause: string, count: number, first: string, last: string}} LetterGroup
 * @typedef {{shardId?: string, home?: string, problem?: string, idle?: boolean, summary?: string, at: string,
 *   accounts: {node: string, part: string, state?: string, error?: string, waits: Wait[]}[]}} Why
 * @typedef {{text: string, truncated?: boolean}} Excerpt
 * @typedef {{seq: number, deleted?: boolean, state?: Excerpt, stateSeq?: number, stateError?: string,
 *   events: {seq: number, name: string, data?: Excerpt}[], moreReminders?: boolean, moreMessages?: boolean,
 *   tasks?: Task[], moreTasks?: boolean, deadLetters?: DeadLetter[], moreDeadLetters?: boolean,
 *   reminders: {name: string, method?: string, due: string, repeat?: string, attempts?: number, error?: string}[],
 *   unread?: {field: string, in: string, finding: string, data?: Excerpt}[],
 *   messages: {method?: string, argument?: Excerpt, sent: string, due?: string, attempts?: number, error?: string}[]}} Stored
 * @typedef {{name: string, runs: Record<string, number>, undeclared?: boolean}} Workflow
 * @typedef {{id: string, queryId: string, status: string, since: string, started?: string, error?: string, cause?: string, step?: string, revision?: string}} FoundRun
 * @typedef {{name: string, taken: number, succeeded: number, failing: number, failed: number, skipped: number, next?: number,
 *   items: {number: number, attempts: number, error: string, gaveUp: boolean, value?: Excerpt}[]}} Sweep
 * @typedef {{name: string, kind: string, target?: string, began: string, ended?: string, due?: string,
 *   failures?: number, error?: string, executing?: string, result?: Excerpt,
 *   key?: string, warning?: string, undo?: string, unhosted?: boolean, targetType?: string, targetQueryId?: string,
 *   retried?: {number: number, began: string, ended: string, retry: string, error: string}[]}} Step
 * @typedef {{kind: string, name: string, key?: string}} Compensation
 * @typedef {{at: string, status: string, version: number, started: string, ended?: string, stalled?: string,
 *   cancelling?: boolean, error?: string, payloads: boolean, input?: Excerpt, result?: Excerpt,
 *   signals?: {name: string, sent: string, value?: Excerpt}[], queued: number,
 *   failing?: boolean, held?: boolean, progress?: Excerpt, deadline?: string, continued?: number, divergence?: string,
 *   owed?: Compensation[], skipped?: Compensation[], compensating?: boolean, inputLacksZeros?: boolean,
 *   children?: {type: string, queryId: string, owed?: Compensation[], error?: string}[], moreChildren?: boolean,
 *   parent?: {type: string, queryId: string}, restarts?: {at: string, status: string, step?: string, error?: string}[],
 *   total: number, troubled: number, steps: Step[], undoes?: Record<string, string>, revision?: string}} Run
 * @typedef {{message: string, repeated?: Step[], accepted?: Step[], total?: number, mayBeUndone?: string[], putBack?: string[],
 *   passedOver?: string[], resumes?: string, revision?: string}} Changed
 * @typedef {{outcomes?: number[], durations?: number[], seconds?: number}} Tally outcomes are succeeded, rejected, refused, failed and timed out
 * @typedef {{kind: string, type: string, label: string, total: Tally, counts: number[], errors: number[], timed: number[], seconds: number[],
 *   nodes: {node: string, total: Tally, latest?: {at: string, text: string, queryId?: string}}[]}} WorkRow
 * @typedef {{from: string, at: string, bucketSeconds: number[], charts: Record<string, Record<string, Tally>>,
 *   starts: Record<string, string>, rows: WorkRow[], missing?: string[]}} Activity
 */

export {};
