// Shows what one call printed, next to its response.
//
// The call sends an id in `X-Function-Run`. The runtime prefixes each line that the call logs with `[run ID] `, and ends with the
// line `[run ID]`. This module reads the recent log of all replicas after the response, so it misses no line of a new replica and
// depends on no clock.

import { h, say } from "./dom.js";
import { linesOf } from "./logs.js";
import { t } from "./texts.js";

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
/** The watchdog's notice that it has limited the log. */
const DROPPED = /^[\d/]+ [\d:]+ \d+ lines were dropped/;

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
      const response = await fetch(`/system/logs?${query}`, { signal: stop.signal });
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
 * Adds the output of a call after `content`, as soon as it arrives. Nothing is shown if the call printed nothing.
 * @param {Element} content The element that holds the response.
 * @param {{ name: string, namespace: string, run: string, took: number }} call
 * @param {AbortSignal} cancelled
 * @param {() => void} appeared Called when the first lines are shown, unless they are late.
 */
export async function showPrinted(content, { name, namespace, run, took }, cancelled, appeared) {
  const lines = h("pre", { tabindex: 0, role: "group", "aria-labelledby": "printed-title", hidden: true });
  const note = h("p", { class: "hint", role: "status" });
  const element = h("div", { id: "printed", class: "printed", "aria-busy": "true", hidden: true }, h("h2", { id: "printed-title" }, t("printed.title")), lines, note);
  content.after(element);

  /** @type {Printed} */
  let printed = { lines: [], isCut: false, isComplete: false };
  let [isSlow, isOver, frame] = [false, false, 0];
  function draw() {
    frame = 0;
    const wasEmpty = lines.hidden;
    const pending = isOver ? t("printed.incomplete") : isSlow ? t("printed.waiting") : "";
    lines.replaceChildren(...printed.lines.map(({ text, isError }) => h("span", { class: isError ? "faint" : null }, `${text}\n`)));
    lines.hidden = printed.lines.length === 0;
    say(note, !printed.isComplete ? pending : printed.isCut ? t("printed.cut") : "");
    element.hidden = lines.hidden && !note.textContent;
    if (printed.isComplete || isOver) element.removeAttribute("aria-busy");
    if (wasEmpty && !lines.hidden && !isSlow) appeared();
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
