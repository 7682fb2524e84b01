// The timeline of one call, drawn from the `Server-Timing` header of its response (docs/functions/timeline.md).

import { h } from "../dom.js";
import { DEFAULT_NAMESPACE, milliseconds } from "../format.js";
import { parts, t } from "../texts.js";
import { metricsOf } from "./server-timing.js";
import { track } from "./track.js";

/** @import { Metric } from "./server-timing.js" */
/** @typedef {{ kind: string, start_ms: number, ms: number, depth: number, fn: string, node: string, status: number, count: number }} Span */

/** The prefix of Bramble's metrics. The gateway does not let functions use it. */
const PREFIX = "bramble-";
/** The number of a function's own metrics that are listed. */
const MAX_OWN = 8;

/** @param {number} bytes */
const randomHex = (bytes) => Array.from(crypto.getRandomValues(new Uint8Array(bytes)), (byte) => byte.toString(16).padStart(2, "0")).join("");

/**
 * Returns the headers that ask for a timeline, unless the request's `own` headers already start a trace.
 * @param {HeadersInit} own
 * @returns {[string, string][]}
 */
export const traceHeaders = (own = []) => (new Headers(own).has("traceparent") ? [] : [["traceparent", `00-${randomHex(16)}-${randomHex(8)}-01`]]);

/**
 * @param {Metric} metric
 * @returns {Span}
 */
function spanOf({ name, parameters }) {
  const text = (/** @type {string} */ key) => parameters.get(key) ?? "";
  const number = (/** @type {string} */ key) => Number(text(key)) || 0;
  return {
    kind: name.slice(PREFIX.length), start_ms: number("start"), ms: number("dur"), depth: number("depth"),
    fn: text("fn"), node: text("node"), status: number("status"), count: number("count"),
  };
}

/**
 * Returns a function's name, with its namespace only if that is neither the default one nor that of the first call.
 * @param {string} fn
 * @param {Span} total
 */
function shortName(fn, total) {
  const [name, namespace] = fn.split(".");
  return namespace === DEFAULT_NAMESPACE || namespace === total.fn.split(".")[1] ? name : fn;
}

/**
 * Describes a span, or returns null if its kind is unknown.
 * @param {Span} span
 * @param {Span} total
 */
function describe(span, total) {
  const name = h("b", null, shortName(span.depth ? span.fn : total.fn, total));
  const node = h("b", null, span.node);
  switch (span.kind) {
    case "total": return parts("timeline.received", { node });
    case "wait": return t("timeline.wait");
    case "queue": return t("timeline.queue");
    case "wake": return t("timeline.wake");
    case "retry": return t("timeline.retry");
    case "hop": return parts("timeline.hop", { node });
    case "remote": return span.node ? parts("timeline.remote", { name, node }) : parts("timeline.remote_unknown", { name });
    case "function": return parts("timeline.ran", { name, node });
    case "call":
      if (!span.fn) return span.node ? t("timeline.call_hidden") : t("timeline.call_unknown");
      return span.node ? parts("timeline.call_on", { name, node }) : parts("timeline.call", { name });
    case "kv": return t("timeline.kv");
    case "publish": return t("timeline.publish");
    case "map": return t("timeline.map");
    default: return null;
  }
}

/**
 * Returns the word for a span that did not succeed, or an empty string.
 * @param {Span} span
 */
function problemOf({ kind, status }) {
  if (status === 504) return t("timeline.timed_out");
  if (status === 404 && kind === "call") return t("timeline.not_found");
  if (status >= 400) return t("timeline.failed");
  return kind === "call" && !status ? t("timeline.unfinished") : "";
}

/**
 * @param {Span} span
 * @param {Span} total
 */
function row(span, total) {
  const words = describe(span, total);
  if (!words) return null;
  const problem = problemOf(span);
  const bars = [{ ...span, lane: 0 }];
  const { element, draw } = track();
  draw({ ms: total.ms || 1, lanes: 1, finished: problem ? [] : bars, unfinished: problem ? bars : [] });
  const line = h("div", { "data-kind": span.kind },
    h("span", { class: "what" }, words, problem && [" ", h("span", { class: "status bad" }, problem)]), " ",
    h("span", { class: "time" }, milliseconds(span.ms)),
    span !== total && h("span", { class: "unseen" }, ", ", t("timeline.started_after", { time: milliseconds(span.start_ms) })),
    element);
  line.style.setProperty("--depth", String(span.depth));
  return h("li", null, line);
}

/**
 * Returns the rows as nested lists. A span belongs to the last one before it with a smaller depth.
 * @param {Span[]} spans
 * @param {Span} total
 */
function tree(spans, total) {
  const lists = [h("ol")];
  for (const span of spans) {
    const item = row(span, total);
    if (!item) continue;
    lists.splice(span.depth + 1);
    const parent = lists.at(-1).lastChild;
    if (span.depth >= lists.length && parent) lists.push(parent.appendChild(h("ol")));
    lists.at(-1).append(item);
  }
  return lists[0];
}

/** @param {Metric} metric */
function ownMetric({ name, parameters }) {
  const ms = Number.parseFloat(parameters.get("dur") ?? "");
  return `${(parameters.get("desc") || name).slice(0, 60)}${Number.isFinite(ms) ? ` ${milliseconds(ms)}` : ""}`;
}

/**
 * Returns the timeline of a call, or null if its response has none. `tookMs` is the time that the browser measured.
 * @param {Headers} headers
 * @param {number} tookMs
 * @returns {HTMLElement | null}
 */
export function callTimeline(headers, tookMs) {
  const metrics = metricsOf(headers.get("server-timing") ?? "");
  const spans = metrics.filter(({ name }) => name.startsWith(PREFIX)).map(spanOf);
  const own = metrics.filter(({ name }) => name && !name.startsWith(PREFIX)).slice(0, MAX_OWN);
  const [total] = spans;
  if (total?.kind !== "total") return null;
  // The Pi that received the call only passes on the function's error.
  if (spans.some(({ kind, status }) => ["function", "remote"].includes(kind) && status === total.status)) total.status = 0;
  const omitted = spans.find(({ kind }) => kind === "omitted");
  const notes = [
    omitted && t("timeline.omitted", { count: omitted.count }),
    own.length > 0 && t("timeline.own", { metrics: own.map(ownMetric).join(", ") }),
    tookMs > total.ms && t("timeline.network", { time: milliseconds(tookMs - total.ms), node: total.node }),
  ];
  return h("figure", { class: "timeline" },
    h("figcaption", null, t("timeline.title")),
    tree(spans, total),
    notes.filter(Boolean).map((note) => h("p", { class: "hint" }, note)));
}
