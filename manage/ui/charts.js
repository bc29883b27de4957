// Rate and latency charts, from the differences between successive histograms.

/** @import {Member, Overview} from "./types.js" */
import { h } from "./dom.js";
import { clock, count, duration, sum } from "./format.js";
import { card } from "./widgets.js";

/** @typedef {{at: number, rate: number, errors: number, handler: number[], commit: number[]}} Sample */

const historyMillis = 300_000;
const gapMillis = 6000;

/** @type {Sample[]} */
let samples = [];

/** @param {Member} node */
const failuresOf = ({ types = [], tasks = [] }) => sum([...types.map((t) => t.failures ?? 0), ...tasks.map((t) => t.attempts.failed ?? 0)]);

/**
 * Only nodes in both overviews count, so that a restart or a missed report causes no spike.
 * @param {Overview} before
 * @param {Overview} now
 */
function difference(before, now) {
  /** @type {Sample} */
  const sample = { at: Date.parse(now.at), rate: 0, errors: 0, handler: [], commit: [] };
  for (const node of now.nodes) {
    const old = before.nodes.find((n) => n.address === node.address && n.uid === node.uid);
    const seconds = old?.at && node.at ? (Date.parse(node.at) - Date.parse(old.at)) / 1000 : 0;
    if (!old || seconds <= 0) continue;
    sample.errors += Math.max(0, failuresOf(node) - failuresOf(old)) / seconds;
    for (const type of node.types ?? []) {
      const oldType = old?.types?.find((t) => t.name === type.name);
      for (const kind of /** @type {const} */ (["handler", "commit"])) {
        type[kind]?.forEach((total, i) => {
          const added = total - (oldType?.[kind]?.[i] ?? total);
          sample[kind][i] = (sample[kind][i] ?? 0) + added;
          if (kind === "handler") sample.rate += added / seconds;
        });
      }
    }
  }
  return sample;
}

/**
 * Interpolates within a bucket. The result is NaN for an empty histogram.
 * @param {number[]} counts @param {number[]} bounds @param {number} q
 */
function quantile(counts, bounds, q) {
  let rank = q * sum(counts);
  for (const [i, n] of counts.entries()) {
    const low = bounds[i - 1] ?? 0;
    if (n > 0 && rank <= n) return low + (((bounds[i] ?? low) - low) * rank) / n;
    rank -= n;
  }
  return NaN;
}

/**
 * @param {string} id @param {string} title @param {(n: number) => string} format
 * @param {{name: string, values: number[]}[]} series
 */
function chart(id, title, format, series) {
  const values = series.flatMap((s) => s.values).filter(Number.isFinite);
  const highest = Math.max(0, ...values) || 1;
  const unit = 10 ** Math.floor(Math.log10(highest));
  const top = Math.ceil(highest / unit) * unit;
  const end = samples.at(-1)?.at ?? Date.now();
  const start = Math.min(samples.at(0)?.at ?? end, end - 30_000);
  /** @param {number} value */
  const y = (value) => 104 - (96 * value) / top;
  const lines = series.map((s, n) => {
    const steps = s.values.map((value, i) => {
      if (Number.isNaN(value)) return "";
      const point = `${50 + (226 * (samples[i].at - start)) / (end - start)} ${y(value)}`;
      const joined = Number.isFinite(s.values[i - 1]) && samples[i].at - samples[i - 1].at < gapMillis;
      return joined ? `L${point}` : `M${point}h0`;
    });
    return h("path", { class: `series${n}`, d: steps.join("") });
  });
  const legend = series.map((s, n) => {
    const latest = s.values.at(-1) ?? NaN;
    return h("b", { class: `series${n}` }, `${s.name} ${Number.isNaN(latest) ? "–" : format(latest)}`);
  });
  const axis = [0, top / 2, top].flatMap((value) => [
    h("line", { x1: 50, x2: 276, y1: y(value), y2: y(value) }),
    h("text", { x: 44, y: y(value) + 3, "text-anchor": "end" }, format(value)),
  ]);
  return card({ id, title, tools: legend },
    h("svg", { viewBox: "0 0 280 122", role: "img", "aria-label": `${title} over time` }, ...axis, ...lines,
      h("text", { x: 50, y: 119 }, clock(start)), h("text", { x: 276, y: 119, "text-anchor": "end" }, clock(end)),
      values.length === 0 && h("text", { x: 163, y: 36, "text-anchor": "middle" }, "No samples yet")));
}

/** @param {Overview | undefined} before @param {Overview} now */
export function addSample(before, now) {
  if (before && before.at !== now.at) samples.push(difference(before, now));
  samples = samples.filter((s) => Date.parse(now.at) - s.at < historyMillis);
}

/** @param {Overview} now */
export function charts(now) {
  /** @param {"handler" | "commit"} kind */
  const percentiles = (kind) =>
    [99, 50].map((p) => ({ name: `p${p}`, values: samples.map((s) => quantile(s[kind], now.bucketSeconds, p / 100)) }));
  return h("div", { class: "charts" },
    chart("rate", "Messages per second", count, [{ name: "now", values: samples.map((s) => s.rate) }]),
    chart("errors", "Errors per second", count, [{ name: "now", values: samples.map((s) => s.errors) }]),
    chart("handler", "Handler latency", duration, percentiles("handler")),
    chart("commit", "Commit latency", duration, percentiles("commit")));
}
