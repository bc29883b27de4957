// The rates, errors and durations of the last hour: their cards on the overview, and the page of one route, method, step, task or workflow.
/** @import {Fields, Page} from "./route.js" */
/** @import {Activity, Overview, Tally, WorkRow} from "./types.js" */
import { json } from "./api.js";
import { chart, minutes, trend } from "./charts.js";
import { h } from "./dom.js";
import { count, duration, sum } from "./format.js";
import { problemsOf, subjectOf, waitItem } from "./problems.js";
import { Resource } from "./resource.js";
import { subjectUrl, unescapeId, url } from "./route.js";
import { age, card, empty, errorText, heading, link, table, tabs } from "./widgets.js";

const kinds = ["route", "method", "step", "task", "run"];
const outcomes = ["Succeeded", "Rejected", "Refused", "Failed", "Timed out"];
const maxRows = 8;
const minErrorScale = 0.1; // so that a few errors look few

/** All pages share it, so that choosing an order does not load it again. @type {Resource<Activity>} */
const activity = new Resource(() => json("cluster/activity"), 5);

/** @param {Tally} tally */
const countOf = ({ outcomes = [] }) => sum(outcomes);
/** A rejection is an ordinary outcome. @param {Tally} tally */
const errorsOf = (tally) => sum(tally.outcomes?.slice(outcomes.indexOf("Refused")) ?? []);
/** @param {Tally} tally */
const meanOf = ({ seconds = 0, durations = [] }) => seconds / sum(durations);
/** @param {number[]} parts @param {number[]} wholes */
const ratios = (parts, wholes) => parts.map((part, i) => part / wholes[i]);

/** @param {number} share */
const percent = (share) => (Number.isNaN(share) ? "–" : share > 0 && share < 0.001 ? "<0.1 %" : `${count(100 * share)} %`);
/** @param {number} seconds */
const time = (seconds) => (Number.isNaN(seconds) ? "–" : duration(seconds));
/** @param {number} perMinute */
const rate = (perMinute) => (Number.isNaN(perMinute) ? "–" : perMinute >= 60 ? `${count(perMinute / 60)}/s` : `${count(perMinute)}/min`);

/** Estimates a quantile from a histogram. @param {Activity} a @param {Tally} tally @param {number} q */
function quantile({ bucketSeconds }, { durations = [] }, q) {
  let rank = q * sum(durations);
  for (const [i, n] of durations.entries()) {
    const low = bucketSeconds[i - 1] ?? 0;
    if (n > 0 && rank <= n) return low + ((bucketSeconds[i] ?? low) - low) * (rank / n);
    rank -= n;
  }
  return NaN;
}

/** The current minute is incomplete, so the one before it fills in the rest. @param {Activity} a @param {number[]} counts */
function rates(a, counts) {
  const missing = minutes - (Date.parse(a.at) - Date.parse(a.from)) / 60_000;
  return counts.map((n, i) => (i === minutes - 1 ? n + missing * counts[i - 1] : n));
}

/** Leaves out the minutes before the first count, because earlier members may have done that work. @param {number[]} counts */
const sinceFirst = (counts) => counts.map((n, i) => (i < counts.findIndex(Boolean) ? NaN : n));

/** @param {Activity} a @param {number[]} counts @param {number[]} errors @param {Record<string, number[]>} durations */
function charts(a, counts, errors, durations) {
  const perMinute = sinceFirst(rates(a, counts));
  const shares = ratios(rates(a, errors), perMinute);
  const [[statistic, times]] = Object.entries(durations);
  return h("div", { class: "charts" },
    chart(a, { title: "Rate", figure: rate(perMinute[minutes - 1]), note: `${count(sum(counts))} in all`, tone: "running", lines: { rate: perMinute }, format: rate }),
    chart(a, {
      title: "Errors", figure: percent(shares[minutes - 1]), note: `${count(sum(errors))} in all`, tone: sum(errors) > 0 ? "bad" : "muted",
      lines: { errors: shares }, format: percent, floor: minErrorScale, ceiling: 1,
    }),
    chart(a, { title: "Latency", figure: time(times.slice(-2).filter(Number.isFinite).at(-1) ?? NaN), note: statistic, tone: "good", lines: durations, format: time }));
}

/** @param {Activity} a @param {string} kind */
function kindCharts(a, kind) {
  const tallies = Array.from({ length: minutes }, (_, i) => a.charts[kind]?.[Date.parse(a.from) / 1000 + 60 * i] ?? {});
  return charts(a, tallies.map(countOf), tallies.map(errorsOf), { p95: tallies.map((t) => quantile(a, t, 0.95)), median: tallies.map((t) => quantile(a, t, 0.5)) });
}

/** The orders of the table. The highest rank is first. @type {Record<string, (row: WorkRow) => number>} */
const orders = { busiest: (r) => sum(r.counts), slowest: (r) => sum(r.seconds) / sum(r.timed) || 0, "most failing": (r) => sum(r.errors) / (sum(r.counts) + 1) };

/** @param {Activity} a @param {WorkRow} row */
function rankedRow(a, { label, counts, errors, timed, seconds, nodes }) {
  const latest = nodes.flatMap((n) => n.latest ?? []).sort((x, y) => Date.parse(x.at) - Date.parse(y.at)).at(-1);
  return [
    h("div", {}, link(label, url("activity", { name: label })), errorText(latest?.text)),
    trend(count(sum(counts)), sinceFirst(rates(a, counts)), "running"),
    trend(percent(sum(errors) / sum(counts)), ratios(errors, counts), sum(errors) > 0 ? "bad" : "muted", minErrorScale),
    trend(time(sum(seconds) / sum(timed)), ratios(seconds, timed), "good"),
  ];
}

/** @param {Fields} fields @param {string} field @param {string[]} values @param {string | undefined} chosen */
const choice = (fields, field, values, chosen, suffix = "") =>
  tabs(field, values.map((value) => ({ href: url("overview", { ...fields, [field]: value }), current: value === chosen, content: [value + suffix] })));

/** @param {Activity} a @param {Fields} fields */
function ranking(a, fields) {
  const order = Object.keys(orders).find((name) => name === fields.order) ?? "busiest";
  const rows = [...a.rows].sort((x, y) => orders[order](y) - orders[order](x));
  return card({ id: "ranking", title: "Work", note: "in the last hour", tools: [choice(fields, "order", Object.keys(orders), order)] },
    table(["Name", "Count", "Errors", "Mean duration"], rows.slice(0, fields.rows ? undefined : maxRows).map((row) => rankedRow(a, row))),
    !fields.rows && rows.length > maxRows && h("p", { class: "pager" }, link(`${rows.length - maxRows} more`, url("overview", { ...fields, rows: "all" }))));
}

/** @param {Activity | undefined} a */
const missingNote = (a) => a?.missing && `without ${a.missing.join(", ")}`;

/**
 * The charts show one kind of work, because a request and the call that it makes would otherwise count twice. By default, that is
 * the first kind with a problem, or else the first with much work.
 * @param {Overview} o @param {Fields} fields
 */
export function activityCards(o, fields) {
  const a = activity.read();
  const present = kinds.filter((name) => a?.charts[name]);
  const totals = present.map((name) => sum(Object.values(a?.charts[name] ?? {}).map(countOf)));
  const troubled = present.find((name) => o.problems?.some((w) => w.about?.group?.startsWith(`${name} `)));
  const kind = present.find((name) => name === fields.kind) ?? troubled ?? present.find((_, i) => totals[i] >= Math.max(...totals) / 4);
  return [
    card({ id: "activity", title: "The last hour", note: missingNote(a), tools: [choice(fields, "kind", present, kind, "s")] },
      activity.show((found) => [kind ? kindCharts(found, kind) : empty("No request, call, task or run has ended in the last hour.")])),
    a && a.rows.length > 0 && ranking(a, fields),
  ];
}

/** @param {Activity} a @param {WorkRow} row */
function details(a, { kind, type, counts, errors, timed, seconds, nodes }) {
  const causes = nodes.flatMap(({ node, latest }) => (latest ? [[
    errorText(latest.text), latest.queryId && (kind === "task" ? unescapeId(latest.queryId) : link(unescapeId(latest.queryId), subjectUrl(type, latest.queryId))), node, age(latest.at),
  ]] : []));
  return [
    card({ id: "activity", title: "The last hour", note: missingNote(a) }, charts(a, counts, errors, { mean: ratios(seconds, timed) })),
    causes.length > 0 && card({ id: "causes", title: "Latest errors" }, table(["Error", "ID", "Node", "Time"], causes)),
    card({ id: "by-node", title: "By node", note: "of the current members", tools: [link(`Go to ${type}`, subjectOf({ what: "", why: "", on: [], about: { type } }))] },
      table(["Node", ...outcomes, "Mean", "p95"], nodes.map(({ node, total }) =>
        [node, ...outcomes.map((_, i) => count(total.outcomes?.[i] ?? 0)), time(meanOf(total)), time(quantile(a, total, 0.95))]))),
  ];
}

/** @param {Fields} fields @returns {Page} */
export const activityPage = ({ name = "" }) => ({
  title: name,
  view: (o) => {
    const problems = problemsOf(o).filter((w) => w.about?.group === name);
    return [
      heading({ title: name, parent: link("Overview", url("overview")) }),
      problems.length > 0 && card({ id: "problems", title: "Problems" }, h("ul", {}, ...problems.map((w) => waitItem(w)))),
      activity.show((a) => {
        const row = a.rows.find((r) => r.label === name);
        return row ? details(a, row) : [empty("No member lists this among its work of the last hour.")];
      }),
    ];
  },
});
