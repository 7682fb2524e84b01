// Shows what one call printed, next to its response.
//
// The call sends an id in `X-Function-Run`. The runtime prefixes each line that the call logs with `[run ID] `, and ends with the
// line `[run ID]`. This module reads the recent log of all replicas after the response, so it misses no line of a new replica and
// depends on no clock.

import { request } from "./api.js";
import { h, say } from "./dom.js";
import { linesOf } from "./logs.js";
import { t } from "./texts.js";
import { splitTraceback } from "./traceback.js";

/** @typedef {{ text: string, isError: boolean }} Line */
/** @typedef {{ lines: Line[], isCut: boolean, isComplete: boolean }} Printed */

/** The number of lines that are shown, counted from the end. */
const MAX_LINES = 500;
/** How long to wait for the call's next line. A runtime that crashes never writes the last one. */
const PATIENCE_MS = 30_000;
/** How long to keep reading after the last line, because standard output and standard error can overtake each other. */
const LINGER_MS = 1500;
const RETRY_MS = 1000;
/** The delay after which the page reports that it is still waiting. */
const SLOW_MS = 2000;
/** By default, the log starts five minutes ago. Calls that took longer than this request it by number of lines. */
const LONG_CALL_MS = 240_000;
/** The watchdog's or the node's notice that the log is incomplete. */
const DROPPED = /^([\d/]+ [\d:]+ \d+ lines were dropped|bramble: some lines)/;

/** Returns a new id for a call. */
export const newRunId = () => Array.from(crypto.getRandomValues(new Uint8Array(8)), (byte) => byte.toString(16).padStart(2, "0")).join("");

/**
 * Reads the lines of one call, and reports them whenever they change. Resolves when no more are expected.
 * @param {URLSearchParams} query
 * @param {string} run
 * @param {AbortSignal} cancelled
 * @param {(printed: Printed) => void} changed
 */
async function follow(query, run, cancelled, changed) {
  const tag = `[run ${run}]`;
  const stop = new AbortController();
  const abort = () => stop.abort();
  cancelled.addEventListener("abort", abort);
  let timer = setTimeout(abort, PATIENCE_MS);
  let isComplete = false;
  while (!stop.signal.aborted && !isComplete) {
    // Each attempt reads the log from the start.
    /** @type {Printed} */
    const printed = { lines: [], isCut: false, isComplete };
    /** The replicas that have dropped lines since they last logged anything else. */
    const dropping = new Set();
    let replica;
    try {
      const response = await request(`/system/logs?${query}`, { signal: stop.signal });
      // A user may call functions whose log they may not read.
      if (response.status === 401 || response.status === 403) {
        changed({ ...printed, isComplete: true });
        break;
      }
      if (!response.ok) throw new Error(response.statusText);
      for await (const json of linesOf(response.body)) {
        const { instance, text } = JSON.parse(json);
        const start = text.indexOf(tag);
        if (start < 0) {
          if (!DROPPED.test(text)) dropping.delete(instance);
          else if (instance === replica && !isComplete) printed.isCut = true;
          else dropping.add(instance);
          continue;
        }
        replica = instance;
        const rest = text.slice(start + tag.length).replace(/\r?\n$/, "");
        if (rest) printed.lines.push({ text: rest.slice(1), isError: text.slice(0, start).endsWith("stderr: ") });
        else printed.isComplete = isComplete = true;
        if (dropping.has(instance) || printed.lines.length > MAX_LINES) printed.isCut = true;
        if (printed.lines.length > MAX_LINES) printed.lines.shift();
        clearTimeout(timer);
        timer = setTimeout(abort, isComplete ? LINGER_MS : PATIENCE_MS);
        changed(printed);
      }
    } catch {
      // The connection was lost or the log is unavailable, so try again.
    }
    if (!stop.signal.aborted && !isComplete) await new Promise((resolve) => { setTimeout(resolve, RETRY_MS); });
  }
  clearTimeout(timer);
}

/**
 * Adds an empty section for printed output after `content`. Returns a function that fills it. The section stays hidden if the
 * call printed nothing. The traceback of a failed call is folded away below it.
 * @param {Element} content The element that holds the response.
 */
export function printedView(content) {
  const lines = h("pre", { tabindex: 0, role: "group", "aria-labelledby": "printed-title", hidden: true });
  const note = h("p", { class: "hint", role: "status" });
  const element = h("div", { id: "printed", class: "printed", "aria-busy": "true", hidden: true }, h("h2", { id: "printed-title" }, t("printed.title")), lines, note);
  const frames = h("pre", { tabindex: 0, role: "group", "aria-label": t("printed.traceback") });
  const details = h("details", { id: "traceback", class: "printed", hidden: true }, h("summary", null, t("printed.traceback")), frames);
  const hasFailed = content.querySelector(".failure");
  content.after(element, details);

  /** @param {Printed} printed @param {{ isOver: boolean, isSlow?: boolean }} progress */
  return (printed, { isOver, isSlow }) => {
    const pending = isOver ? t("printed.incomplete") : isSlow ? t("printed.waiting") : "";
    const { own, traceback } = hasFailed ? splitTraceback(printed.lines) : { own: printed.lines, traceback: [] };
    say(frames, traceback.map(({ text }) => text).join("\n"));
    details.hidden = traceback.length === 0;
    lines.replaceChildren(...own.map(({ text, isError }) => h("span", { class: isError ? "faint" : null }, `${text}\n`)));
    lines.hidden = own.length === 0;
    say(note, !printed.isComplete ? pending : printed.isCut ? t("printed.cut") : "");
    element.hidden = lines.hidden && !note.textContent;
    if (printed.isComplete || isOver) element.removeAttribute("aria-busy");
  };
}

/**
 * Adds the output of a call after `content`, as soon as it arrives.
 * @param {Element} content The element that holds the response.
 * @param {{ name: string, namespace: string, run: string, took: number }} call
 * @param {AbortSignal} cancelled
 * @param {object} listeners
 * @param {() => void} listeners.appeared Called when the first lines are shown, unless they are late.
 * @param {(printed: Printed) => void} listeners.finished Called with the whole output, and again if a late line arrives.
 */
export async function showPrinted(content, { name, namespace, run, took }, cancelled, { appeared, finished }) {
  const show = printedView(content);
  /** @type {Printed} */
  let printed = { lines: [], isCut: false, isComplete: false };
  let [isSlow, isOver, hasAppeared, frame] = [false, false, false, 0];
  function draw() {
    frame = 0;
    show(printed, { isOver, isSlow });
    if (printed.lines.length === 0) return;
    if (!hasAppeared && !isSlow) appeared();
    hasAppeared = true;
    if (printed.isComplete || isOver) finished(printed);
  }

  const slow = setTimeout(() => {
    isSlow = true;
    if (!printed.isComplete) draw();
  }, SLOW_MS);
  const query = new URLSearchParams({ name, namespace, follow: "true" });
  if (took > LONG_CALL_MS) query.set("tail", "100000");
  await follow(query, run, cancelled, (now) => {
    printed = now;
    frame ||= requestAnimationFrame(draw);
  });
  clearTimeout(slow);
  isOver = true;
  if (!printed.isComplete && !cancelled.aborted) draw();
}
