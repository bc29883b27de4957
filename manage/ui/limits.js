// Draws the limits of the cluster.

/** @import {Overview} from "./api.js" */
import { byId, count, render, table } from "./dom.js";

/** @param {Overview} o */
export function renderLimits(o) {
  const limits = o.limits ?? [];
  byId("quotas", HTMLElement).hidden = limits.length === 0;
  const rows = limits.map((l) => [l.name, l.numbers.join(" or "), count(l.held), count(l.waiting)]);
  render("limits", table(["Name", "Numbers", "Permits held", "Waiting"], rows, ""));
}
