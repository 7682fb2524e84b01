// The console: one run of a script, with its output, input, pictures and pins.

import { h } from "../dom.js";
import { failureHeading, failureOf, failureView } from "../failure.js";
import { milliseconds, pageOfPi } from "../format.js";
import { preview } from "../preview.js";
import { parts, t } from "../texts.js";
import { printedDocument } from "./document.js";
import { keyboard } from "./keyboard.js";
import { pictures } from "./pictures.js";
import { pins } from "./pins.js";
import { Run } from "./run.js";
import { FULL_SIZE, ROWS } from "./screen.js";
import { terminal } from "./terminal.js";

/** @import { Exit } from "./run.js" */
/** @typedef {Parameters<typeof preview>[1]} Page */

/** The width of a monospaced character, relative to the font's size. */
const CHARACTER_WIDTH = 0.61;
/** The pixels that the padding and a scroll bar take. */
const MARGIN = 40;

/** @param {HTMLElement} screen */
function sizeOf(screen) {
  const columns = (screen.offsetWidth - MARGIN) / (parseFloat(getComputedStyle(screen).fontSize) * CHARACTER_WIDTH);
  return { rows: ROWS, columns: Math.max(20, Math.floor(columns) || 0) };
}

/** Returns a `failure` event as the response of a failed call, or nothing if it is invalid. @param {any} event @param {boolean} isAnswer */
function responseOf({ headers, body }, isAnswer) {
  // A model answer runs under the handler's name.
  const located = (/** @type {string} */ text) => (isAnswer ? text.replace(/^handler\./, "teacher/answer.") : text);
  try {
    const all = new Headers(headers);
    const place = all.get("x-function-error");
    if (place) all.set("x-function-error", located(place));
    return { answer: { status: 500, headers: all }, body: new Blob([located(body)]) };
  } catch {
    return undefined;
  }
}

/** Returns the class and the text of the badge for a run that has ended. @param {Exit} exit */
function outcomeOf({ code, stopped, error }) {
  if (stopped) return ["rest", t("console.stopped")];
  if (code === 0) return ["good", t("answer.done")];
  return error ? ["bad", t("console.ended")] : ["warn", t("console.exited", { code: String(code) })];
}

/**
 * Returns a function that moves the focus into `place`, unless the user has gone back to work elsewhere.
 * @param {HTMLElement} place
 * @param {AbortSignal} signal Ends the run. The focus then goes back, unless the user was playing: late keys must not change the code.
 */
function focusKeeper(place, signal) {
  let rest = /** @type {HTMLElement} */ (place.contains(document.activeElement) ? place : document.activeElement);
  let isElsewhere = false;
  for (const type of ["keydown", "pointerdown"]) {
    addEventListener(type, ({ target }) => {
      isElsewhere = !place.contains(/** @type {Node} */ (target));
      rest = place;
    }, { signal });
  }
  signal.addEventListener("abort", () => place.contains(document.activeElement) && rest.focus({ preventScroll: true }));
  return (/** @type {HTMLElement} */ element) => isElsewhere || element.focus({ preventScroll: true });
}

/**
 * Runs a version of a function, and shows it in `place` until it ends. Returns its exit, and its error if it failed.
 * @param {HTMLElement} place
 * @param {Page} page The function, and how to preview a page that it prints.
 * @param {{ version: number, answer: boolean }} code With `answer`, a task's model answer runs instead of its starter.
 * @param {AbortSignal} stop
 */
export async function runInConsole(place, page, code, stop) {
  const { fn } = page;
  const [status, where, content] = [h("span"), h("span", { class: "faint" }), h("div", { class: "content" })];
  const bar = h("div", { class: "console-bar" }, h("p", { class: "result", role: "status" }, status, where));
  const [board, gallery] = [h("fieldset", { class: "pins", hidden: true }), h("div", { class: "pictures" })];
  const screen = h("pre", { id: "console", class: "terminal", role: "log", tabindex: 0, "aria-label": t("console.title") });
  place.replaceChildren(bar, content, board, gallery, screen);
  place.scrollIntoView({ block: "nearest" });

  const [run, ended, decoder] = [new Run(), new AbortController(), new TextDecoder()];
  const [output, printed, focus] = [terminal(screen), printedDocument(), focusKeeper(place, ended.signal)];
  const send = (/** @type {object} */ event) => run.send("event", event);
  const showPins = pins(board, send);
  const showPicture = pictures(gallery, { name: fn.name, send, ended: ended.signal, listening: focus });
  /** @param {any[]} badge Its class, followed by its children. */
  function showStatus([kind, ...words]) {
    status.className = `status ${kind}`;
    status.replaceChildren(h("span", null, words));
  }
  /** @param {string} text */
  function type(text) {
    if (/[\r\n]/.test(text)) printed.answered();
    run.type(text);
  }

  let size = sizeOf(screen);
  let began = 0;
  /** @type {HTMLElement | undefined} */
  let field;
  /** @type {ReturnType<typeof responseOf>} */
  let failed;
  /** @type {ReturnType<typeof keyboard> | undefined} */
  let input;
  let wasFull = false;
  let readsKeys = false;
  function resize() {
    const next = output.screen.isFull ? FULL_SIZE : sizeOf(screen);
    wasFull ||= output.screen.isFull;
    if (next.rows !== size.rows || next.columns !== size.columns) run.send("resize", size = next);
  }
  /** @param {string} mode */
  function setMode(mode) {
    input?.setMode(mode);
    output.screen.wrapAt = mode === "keys" ? size.columns : undefined;
    output.write("");
    // A player who closes the on-screen keyboard does not want it back after every key.
    if (field && (mode === "password" || (mode === "keys" && !readsKeys))) focus(field);
    readsKeys ||= mode === "keys";
  }
  // An on-screen keyboard or a picture makes the screen smaller, which must not hide the question.
  const resizes = new ResizeObserver(() => {
    screen.scrollTop = screen.scrollHeight;
    if (document.activeElement === field) field.scrollIntoView({ block: "nearest" });
    output.write("");
    resize();
  });
  resizes.observe(screen);
  stop.addEventListener("abort", () => {
    showStatus(["busy", t("console.stopping")]);
    run.stop();
  }, { signal: ended.signal });

  showStatus(["busy", t("console.starting")]);
  const exit = await run.follow(fn, { terminal: size, ...code }, {
    started(node) {
      began = performance.now();
      where.append(...parts("answer.by", { node: h("a", { class: "node", href: pageOfPi(node) }, node) }));
      input = keyboard(screen, type, ended.signal, () => output.screen.hasApplicationKeys);
      bar.append(input.end);
      field = input.field;
      // An on-screen keyboard takes half the screen, so it opens only for a question.
      if (!matchMedia("(pointer: coarse)").matches) focus(field);
    },
    output(bytes) {
      const text = decoder.decode(bytes, { stream: true });
      printed.add(bytes);
      output.write(text);
      if (output.screen.isFull !== (size === FULL_SIZE)) resize();
      if (field && !output.screen.isFull && /[?:>] ?$/.test(text) && !String(getSelection())) focus(field);
    },
    event(event) {
      if (event?.type === "picture") showPicture(event);
      if (event?.type === "keyboard") setMode(event.mode);
      if (event?.type === "pins") showPins(event);
      if (event?.type === "failure") failed = responseOf(event, code.answer);
    },
    skipped: () => output.write(`\n${t("console.skipped")}\n`),
    connected: (isConnected) => stop.aborted || showStatus(["busy", isConnected ? t("console.running") : t("console.reconnecting")]),
  }).catch((error) => /** @type {Exit} */ ({ error: { text: error.message } }));
  resizes.disconnect();
  ended.abort();
  board.disabled = true;
  output.draw();
  if (began) where.prepend(h("span", { class: "took" }, milliseconds(performance.now() - began)), " ");

  if (exit.stopped) failed = undefined;
  const failure = failed && await failureOf(failed.answer, failed.body);
  showStatus(failure ? ["bad", failureHeading(failure, fn)] : began || exit.stopped ? outcomeOf(exit) : ["bad", t("answer.not_run")]);
  if (failure) content.append(failureView(failure, fn));
  if (exit.error) content.append(failureView({ title: "", text: exit.error.text.replace(/^\p{Ll}(?=\p{L}* )/u, (first) => first.toUpperCase()) }, fn));

  const result = exit.code === 0 ? printed.read() : undefined;
  if (result?.data) showPicture({ id: "printed", ...result });
  if (result?.html) content.append(...preview(result.html, page), h("a", { id: "open", href: page.open, target: "_blank", rel: "noopener noreferrer" }, t("answer.open")));
  if (result) place.append(h("details", null, h("summary", null, t("printed.title")), screen));
  screen.hidden = !screen.textContent;
  if (screen.hidden && !wasFull && exit.code === 0 && board.hidden && !gallery.firstChild) content.append(h("p", { class: "faint" }, t("console.empty")));
  screen.scrollTop = screen.scrollHeight;
  return { exit, failed };
}
