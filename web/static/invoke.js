// Runs a function from the portal, shows what comes back and who answered, and opens earlier calls again.
//
// The request carries no session (`credentials: omit`): what a function gets is what is written here.

import { $, h, list, say, set } from "./dom.js";
import { collect, showAnswer } from "./answer.js";
import { KEPT_BYTES, MOST_CALLS, callsOf, forgetCalls, keepCall, keepPrinted, unpack } from "./calls.js";
import { errorKeyHeaders } from "./error-key.js";
import { hasFailed } from "./failure.js";
import { DEFAULT_NAMESPACE, bytes, milliseconds } from "./format.js";
import { shelf } from "./kept.js";
import { newRunId, printedView, showPrinted } from "./printed.js";
import { callAsUser } from "./protection/call.js";
import { hasBody, isNeedlessPost, requestForm, requestOf, suffixOf } from "./request.js";
import { LANGUAGE, t } from "./texts.js";
import { callTimeline, traceHeaders } from "./timeline/call.js";
import { watchJobs } from "./timeline/jobs.js";

/** Most characters by which a call is told from others in the history. */
const GIST = 80;

/** The request that a user last wrote for each function. */
const drafts = shelf("request");

/** What was sent, in few words. */
function gist(request) {
  const body = !hasBody(request) ? "" : request.kind === "file" ? request.file.name : request.text ?? "…";
  return `${body.slice(0, GIST)} ${suffixOf(request)}`.trim() || t("run.no_input");
}

/** The badge that shows how an earlier call ended. */
function outcome({ status, headers }) {
  if (hasFailed({ status, headers: new Headers(headers) })) return h("span", { class: "status bad" }, t("run.error"));
  return status < 300 ? h("span", { class: "status good" }, t("answer.done")) : h("span", { class: "status warn" }, status);
}

/** The time of today's calls, the day of earlier ones. */
function when(date) {
  const isToday = date.toDateString() === new Date().toDateString();
  return isToday ? date.toLocaleTimeString(LANGUAGE) : date.toLocaleDateString(LANGUAGE);
}

/**
 * Minds the page's request, answer and history for a function. The form begins with `example`, unless the user wrote a request here
 * before. Each call waits for `prepare()`, which may answer headers to add; `answered(answer, blob)` is told what came.
 * A form in the preview is sent with the headers of `prepareForm()` instead, so that a function's page can never cause a save.
 * If `script.isChosen()`, Run waits for `script.run(place, page, signal)` instead of making a call.
 *
 * Answers `{ aim(fn), example(example), isOwn(), reset(), run(), forget() }`: `aim` chooses another function, whose printed output
 * is shown if it `hasSource`, `isOwn` tells whether the request is the user's, `reset` puts the example in its place, and
 * `forget` deletes all that this browser keeps of it.
 */
export function invokePanel({ name, namespace, example, prepare, prepareForm = () => [], answered = () => {}, script }) {
  const [form, place, send, problem] = [$("invoke"), $("answer"), $("send"), $("request-problem")];
  let fn = { name, namespace };
  let running = null;
  /** Settles when the latest call or run has ended. */
  let finished;
  let isInConsole = false;
  let free = () => {};
  let shown = null;
  let isOwn = false;
  /** Stops reading what the latest call printed. */
  let reading = null;
  /** The latest call, until the page knows whether its function has source code. */
  let unfollowed = null;

  const about = () => `${fn.namespace}/${fn.name}`;
  const base = () => `/function/${fn.name || "…"}${fn.namespace === DEFAULT_NAMESPACE ? "" : `.${fn.namespace}`}`;
  const fields = requestForm(() => {
    form.dataset.typed = "";
    keepDraft();
  });

  function keepDraft() {
    isOwn = true;
    const request = fields.read();
    if (request.text.length > KEPT_BYTES || !drafts.write(about(), request)) drafts.forget(about());
  }

  function reset() {
    isOwn = false;
    drafts.forget(about());
    delete form.dataset.typed;
    say(problem, "");
    fields.fill(requestOf(example));
  }

  async function show({ request, answer, body, took, at }) {
    const page = { fn, method: request.method, base: base(), open: base() + suffixOf(request), submit };
    const before = free;
    free = await showAnswer(place, { name: fn.name, ending: fn.ending, answer, body, took, page, at, timeline: callTimeline(answer.headers, took) });
    before();
    // A picture has no height until it is read.
    await place.querySelector("img")?.decode().catch(() => {});
    reveal();
  }

  /** Scrolls to the output. Its start has priority if it does not fit. */
  function reveal() {
    for (const part of [".content", "#printed", ".result"]) place.querySelector(part)?.scrollIntoView({ block: "nearest" });
  }

  function followPrinted(id, run, took) {
    reading?.abort();
    reading = new AbortController();
    showPrinted(place.querySelector(".content"), { ...fn, run, took }, reading.signal, {
      appeared: () => shown === id && reveal(),
      finished: (printed) => keepPrinted(id, printed),
    });
  }

  function followWhenKnown() {
    if (fn.hasSource === undefined) return;
    if (fn.hasSource && unfollowed?.[0] === shown) followPrinted(...unfollowed);
    unfollowed = null;
  }

  async function reopen(call) {
    if (isInConsole) await stop();
    // The stored entry also has the printed output, which arrives after the response.
    const { id, at, request, took, status, statusText, headers, size, whole, data, printed } = callsOf(fn).find((one) => one.id === call.id) ?? call;
    const draft = drafts.read(about());
    const isUnsent = draft?.text && !callsOf(fn).some((call) => call.request.text === draft.text);
    fields.fill({ ...request, text: request.text ?? "" });
    say(problem, request.text === null ? t("run.text_not_kept", { most: bytes(KEPT_BYTES) }) : "");
    const back = () => {
      fields.fill(draft);
      keepDraft();
      say(problem, "");
      $("body").focus();
    };
    if (isUnsent) problem.append(" ", h("button", { type: "button", id: "unsent", class: "quiet", onclick: back }, t("run.back_to_text")));
    else keepDraft();
    shown = id;
    showHistory();
    const body = { blob: data === null ? null : unpack(data), size, whole };
    await show({ request, answer: { status, statusText, headers: new Headers(headers) }, body, took, at });
    if (printed) printedView(place.querySelector(".content"))(printed, { isOver: true });
  }

  const showCalls = list($("earlier-calls"), ({ id }) => id, (call) => {
    const at = new Date(call.at);
    const button = h("button", { type: "button", onclick: () => reopen(call) },
      outcome(call), " ", h("span", { class: "gist" }, gist(call.request)), " ",
      h("span", { class: "faint" }, milliseconds(call.took)), " ", h("time", { class: "faint", datetime: at.toISOString() }, when(at)));
    return { element: h("li", null, button), update: () => set(button, "aria-current", call.id === shown && "true") };
  });

  function showHistory() {
    const calls = callsOf(fn);
    showCalls(calls);
    $("earlier").hidden = calls.length === 0;
  }

  async function callWithFields(signal) {
    const added = (await prepare()) ?? [];
    const showJobs = watchJobs(fn, place);
    if (script?.isChosen()) {
      await runScript(signal);
    } else {
      const [request, options] = [fields.read(), fields.sent()];
      delete form.dataset.typed;
      await call(request, options, added, signal);
    }
    showJobs();
  }

  async function runScript(signal) {
    signal.throwIfAborted();
    reading?.abort();
    shown = null;
    showHistory();
    isInConsole = true;
    say($("send-words"), t("console.restart"));
    await script.run(place, { fn, base: base(), open: base(), submit }, signal).finally(() => { isInConsole = false; });
  }

  function stop() {
    running?.abort();
    return finished;
  }

  /** Sends a form from the preview, and leaves the request's fields unchanged. */
  function submit({ method, path, body }) {
    const type = method === "POST" ? "application/x-www-form-urlencoded" : "";
    const options = type ? { method, headers: [["content-type", type]], body } : { method, headers: [] };
    perform(async (signal) => {
      await call(requestOf({ method, path, content_type: type, body }), options, prepareForm(), signal);
      // The frame that had the focus is gone.
      place.focus({ preventScroll: true });
    });
  }

  async function call(request, options, added, signal) {
    // A call can start before the page knows whether the function has source code.
    const run = fn.hasSource !== false && newRunId();
    const headers = [...options.headers, ...added, ...(await errorKeyHeaders(fn.namespace)), ...traceHeaders(options.headers), ...(run ? [["x-function-run", run]] : [])];
    const began = performance.now();
    const answer = await callAsUser(fn, headers, (sent) => fetch(base() + suffixOf(request), {
      ...options, headers: sent, credentials: "omit", cache: "no-store", referrerPolicy: "no-referrer", signal,
    }));
    const made = { request, answer, body: await collect(answer.body), took: performance.now() - began };
    shown = await keepCall(fn, made);
    showHistory();
    await show(made);
    // Without this header, the call did not reach a replica.
    unfollowed = run && answer.headers.has("x-bramble-node") ? [shown, run, made.took] : null;
    followWhenKnown();
    await answered(answer, made.body.blob);
  }

  function busy(is) {
    set(send, "aria-busy", is && "true");
    set(place, "data-waiting", is);
    say($("send-words"), is ? t("run.waiting") : script?.label() ?? t("run.run"));
    if (!is && document.activeElement === $("stop")) send.focus();
    $("stop").hidden = !is;
  }

  async function perform(action) {
    if (running) return;
    say(problem, "");
    running = new AbortController();
    busy(true);
    try {
      await action(running.signal);
    } catch (error) {
      say(problem, error.name === "AbortError" ? t("run.stopped") : error instanceof TypeError ? t("run.no_answer") : error.message);
      problem.scrollIntoView({ block: "nearest" });
    } finally {
      running = null;
      busy(false);
    }
  }

  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    // The next run needs the files and pins of this one.
    if (isInConsole) await stop();
    if (!running) finished = perform(callWithFields);
  });
  for (const part of script ? [form, place] : [form]) {
    part.addEventListener("keydown", (event) => {
      if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
      event.preventDefault();
      form.requestSubmit();
    });
  }
  $("stop").addEventListener("click", stop);
  $("reset").addEventListener("click", reset);
  $("forget").addEventListener("click", () => {
    forgetCalls(fn);
    showHistory();
    place.focus();
  });

  // Somebody may have begun to type before this script came.
  const early = $("body").value;
  const draft = early ? requestOf({ method: "POST", body: early }) : drafts.read(about());
  if (draft && isNeedlessPost(draft)) draft.method = example.method;
  fields.aim(base());
  fields.fill(draft ?? requestOf(example));
  if (draft) keepDraft();
  say($("earlier-note"), t("run.history_note", { calls: MOST_CALLS, most: bytes(KEPT_BYTES) }));
  showHistory();
  send.disabled = false;

  return {
    aim(next) {
      const isAnother = next.name !== fn.name;
      if (isAnother) drafts.forget(about());
      fn = { ...next };
      if (isAnother && isOwn) keepDraft();
      fields.aim(base());
      showHistory();
      followWhenKnown();
    },
    example(given) {
      example = given;
      if (!isOwn) fields.fill(requestOf(given));
    },
    /** Shows the current `script.label()` on the Run button. */
    relabel: () => running || busy(false),
    isOwn: () => isOwn,
    reset,
    run: () => form.requestSubmit(),
    stop,
    forget() {
      drafts.forget(about());
      forgetCalls(fn);
    },
  };
}
