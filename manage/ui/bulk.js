// Changes many runs, with one request for each.

import * as api from "./api.js";

/** @typedef {{done: number, skipped: number, failed: number, repeated: number, doubts: Set<string>, errors: string[]}} Summary */
/** @typedef {{name: string, token: string, signal: AbortSignal}} Job */

const maxSelected = 100_000;
const maxBytes = 32 << 20;
const maxErrors = 20;
const parallel = 4;

/**
 * Returns the escaped IDs of the matching runs. They are all known before the first change, so that an
 * operation ends, and changes a run once, even if that puts the run back into a list.
 * @param {Job} job @param {string[]} statuses @param {string} prefix @param {(found: number) => void} progress
 */
export async function selectRuns({ name, token, signal }, statuses, prefix, progress) {
  /** @type {Set<string>} */
  const ids = new Set();
  let bytes = 0;
  for (const status of statuses) {
    for (let after = "0"; after; progress(ids.size)) {
      signal.throwIfAborted();
      const page = await api.runs(name, status, prefix, after, 1000, token);
      for (const { queryId } of page.runs.filter((r) => !ids.has(r.queryId))) {
        bytes += queryId.length;
        if (ids.size === maxSelected || bytes > maxBytes) return { ids: [...ids], more: true };
        ids.add(queryId);
      }
      after = page.next ?? "";
    }
  }
  return { ids: [...ids], more: false };
}

/**
 * Goes on after one run's error, and throws one that all runs would get. Once the job is aborted, it
 * begins no more requests.
 * @param {Job} job @param {string[]} ids @param {Record<string, string>} form
 * @param {(queryId: string) => string} label @param {(summary: Summary) => void} progress
 */
export async function changeRuns({ name, token, signal }, ids, form, label, progress) {
  /** @type {Summary} */
  const summary = { done: 0, skipped: 0, failed: 0, repeated: 0, doubts: new Set(), errors: [] };
  const remaining = ids.values();
  /** @type {unknown} */
  let fatal;
  const work = async () => {
    for (const id of remaining) {
      if (signal.aborted || fatal) return;
      try {
        const { total = 0, repeated = [] } = await api.changeRun(name, id, form, token);
        for (const s of repeated) if (s.key) summary.doubts.add(s.name);
        summary.done++;
        summary.repeated += total;
      } catch (error) {
        if (error instanceof api.Unauthorized || error instanceof api.Forbidden) {
          fatal = error;
        } else if (error instanceof api.Refused && error.status === 412) {
          summary.skipped++;
        } else {
          summary.failed++;
          if (summary.errors.length < maxErrors) summary.errors.push(`${label(id)}: ${api.reason(error)}`);
        }
      }
      progress(summary);
    }
  };
  await Promise.all(Array.from({ length: parallel }, work));
  if (fatal) throw fatal;
  return summary;
}
