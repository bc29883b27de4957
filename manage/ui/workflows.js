// The routes for workflows and their runs.
/** @import {Fields} from "./route.js" */
/** @import {Changed, FoundRun, Workflow} from "./types.js" */
import { collect, json, put } from "./api.js";
import { query } from "./route.js";

/** As the filter "step", it selects the failures that no step has returned. */
export const noStep = "-";

export const unfinished = ["running", "waiting", "failing", "stalled"];
export const statuses = [...unfinished, "succeeded", "failed", "cancelled", "terminated"];

/** @param {string} workflow @param {string} route @param {Fields} fields */
export const workflowPath = (workflow, route, fields) => `workflows/${encodeURIComponent(workflow)}/${route}?${query(fields)}`;

export async function listWorkflows() {
  /** @type {{workflows: Workflow[]}} */
  const { workflows } = await json("workflows");
  return workflows;
}

/** @param {string} workflow @param {Fields} filter @param {number} wanted @returns {Promise<{items: FoundRun[], next: string}>} */
export const findRuns = (workflow, filter, wanted, after = "") => collect(workflowPath(workflow, "runs", filter), "runs", wanted, after);

/** @param {string} workflow @param {string} id @param {Record<string, string>} form @returns {Promise<Changed>} */
export const changeRun = (workflow, id, form) => put(workflowPath(workflow, "run", { id }), form);
