// Runs a task's checks, and shows for each one what was expected and what happened.

import { json, send } from "../api.js";
import { h, set, withCode } from "../dom.js";
import { t } from "../texts.js";
import { apiOf, part } from "./page.js";

/** @typedef {{ name: string, passed: boolean, input: string, expected?: string, actual: string, error?: string, file?: string, line?: number }} Result */
/** @typedef {{ passed: number, total: number, checks: Result[] }} Results */
/** @typedef {{ line: number, column: number }} Position */

/** @param {string} text */
const linesOf = (text) => text.trimEnd().split("\n").map((line) => [...line.trimEnd()]);

/**
 * Returns the position of the first difference, counted from zero. Like the checks, it ignores trailing spaces.
 * @param {string} expected
 * @param {string} actual
 * @returns {Position | undefined}
 */
function firstDifference(expected, actual) {
  const [wanted, got] = [linesOf(expected), linesOf(actual)];
  for (let line = 0; line < Math.max(wanted.length, got.length); line += 1) {
    const [one, other] = [wanted[line], got[line]];
    if (!one || !other) return { line, column: 0 };
    const column = [...one, "\n"].findIndex((character, at) => character !== (other[at] ?? "\n"));
    if (column >= 0) return { line, column };
  }
  return undefined;
}

/**
 * Returns a labelled text, which is highlighted from `from` to the end of that line.
 * @param {string} label
 * @param {string} text
 * @param {Position} [from]
 */
function sample(label, text, from) {
  const lines = linesOf(text);
  if (from?.line === lines.length) lines.push([]);
  const marked = lines.map((line, at) => (at === from?.line
    ? [line.slice(0, from.column).join(""), h("mark", null, line.slice(from.column).join("") || " "), "\n"]
    : `${line.join("")}\n`));
  return [h("dt", null, label), h("dd", null, text.trim() ? h("pre", null, marked) : h("span", { class: "faint" }, t("task.nothing")))];
}

/**
 * @param {Result} result
 * @param {boolean} isOpen
 * @param {HTMLElement | undefined} link Leads to the line with the error.
 */
function resultView({ name, passed, input, expected, actual, error }, isOpen, link) {
  const difference = passed || expected === undefined ? undefined : firstDifference(expected, actual);
  const badge = h("span", { class: `status ${passed ? "good" : "warn"}` }, passed ? t("task.passed") : t("task.not_yet"));
  return h("li", null, h("details", { open: isOpen },
    h("summary", null, badge, " ", name),
    error && h("p", { class: "check-error" }, link, link && " ", withCode(error)),
    h("dl", null,
      input ? sample(t("task.input"), { text: input }) : null,
      difference?.subject && sample(t("task.subject"), { text: difference.subject }),
      wanted && sample(t("task.expected"), wanted),
      wanted || actual ? sample(t("task.actual"), difference?.actual ?? { text: actual }) : null),
    difference && !explanation ? h("p", { class: "hint" }, t("task.difference")) : null));
}

/**
 * Returns a function that creates a button for checking. The results replace the output until the next run.
 * @param {import("./page.js").Page} page
 * @param {{ view(name: string): void, refresh(): Promise<void> }} pane
 * @param {HTMLElement} [next] Shown when every check has passed.
 */
export function checkButtons(page, pane, next) {
  const summary = h("p", { id: "check-summary", role: "status" });
  const list = h("ol", { id: "check-list" });
  const section = h("section", { id: "checks", "aria-label": t("task.results"), hidden: true }, summary, list);
  let isChecking = false;

  /** @param {boolean} isShown */
  function show(isShown) {
    section.hidden = !isShown;
    part("#answer").hidden = isShown;
  }

  /** @type {(results: Results, kind: "pupil" | "starter" | "answer") => void} */
  function showResults({ passed, total, checks }, kind) {
    const isDone = passed === total;
    const advice = {
      pupil: isDone ? t("task.all_passed") : t("task.keep_going"),
      starter: isDone ? t("task.starter_passes") : t("task.starter_fails"),
      answer: isDone ? t("task.answer_passes") : t("task.answer_fails"),
    };
    summary.replaceChildren(h("b", { class: `status ${isDone ? "good" : "busy"}` }, t("task.score", { passed, count: total })), " ", advice[kind], isDone && next ? next : "");
    /** @param {Result} result */
    function placeOf({ file, line }) {
      // The model answer runs under the handler's name.
      return file && line ? { file: kind === "answer" ? file.replace(/^handler\./, "teacher/answer.") : file, line } : undefined;
    }
    const first = checks.find((result) => !result.passed);
    list.replaceChildren(...checks.map((result) => {
      const place = placeOf(result);
      const goTo = () => place && page.text.mark(place, result.error, { focus: true });
      const link = place && h("button", { type: "button", class: "quiet", onclick: goTo }, t("answer.place", { file: place.file, line: String(place.line) }));
      return resultView(result, result === first, link);
    }));
    const broken = checks.find(placeOf);
    const place = broken && placeOf(broken);
    if (place && !section.hidden) page.text.mark(place, broken.error);
    list.querySelector("[open]")?.scrollIntoView({ block: "nearest" });
  }

  /** @type {(button: HTMLElement, kind: "pupil" | "starter" | "answer") => Promise<void>} */
  async function check(button, kind) {
    if (isChecking) return;
    isChecking = true;
    set(button, "aria-busy", "true");
    show(true);
    pane.view("output");
    summary.replaceChildren(h("span", { class: "status busy" }, t("task.checking")));
    list.replaceChildren();
    try {
      await page.stop();
      await page.prepare();
      showResults(await json(await send("POST", `${apiOf(page.fn)}/check`, kind === "answer" ? { answer: true } : {})), kind);
    } catch (error) {
      summary.replaceChildren(h("span", { class: "problem" }, /** @type {Error} */ (error).message));
    }
    isChecking = false;
    set(button, "aria-busy", null);
    await pane.refresh();
  }

  part("#answer").before(section);
  part("#invoke").addEventListener("submit", () => show(false));
  part("#code").addEventListener("replaced", () => show(false));
  part("#earlier").addEventListener("click", () => show(false));

  /** @type {(id: string, words: string, kind: "pupil" | "starter" | "answer") => HTMLElement} */
  return (id, words, kind) => {
    const button = h("button", { type: "button", id, onclick: () => check(button, kind) }, words);
    return button;
  };
}
