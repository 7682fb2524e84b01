// Runs a task's checks, and shows for each one what was expected and what happened.

import { json, send } from "../api.js";
import { h, set, withCode } from "../dom.js";
import { t } from "../texts.js";
import { drawingOf } from "./drawing.js";
import { apiOf, part } from "./page.js";

/** @typedef {{ text: string, line?: number, column?: number }} Sample A text and where it differs, in code points from zero. */
/** @typedef {{ expected: Sample, actual: Sample, subject?: string, hint?: boolean }} Difference */
/**
 * @typedef {{ name: string, passed: boolean, input: string, expected?: string, actual: string, difference?: Difference,
 *   drawings?: Record<"expected" | "actual", import("./drawing.js").Shape[]>, error?: string, file?: string, line?: number }} Result
 */
/** @typedef {{ passed: number, total: number, checks: Result[] }} Results */

/**
 * Returns a labelled text, which is highlighted from its difference to the end of that line.
 * @param {string} label
 * @param {Sample} sample
 */
function sample(label, { text, line = -1, column = 0 }) {
  const lines = text.replace(/\n$/, "").split("\n").map((one) => [...one]);
  while (lines.length <= line) lines.push([]);
  const marked = lines.map((characters, at) => (at === line
    ? [characters.slice(0, column).join(""), h("mark", null, characters.slice(column).join("") || " "), "\n"]
    : `${characters.join("")}\n`));
  return [h("dt", null, label), h("dd", null, text.trim() ? h("pre", null, marked) : h("span", { class: "faint" }, t("task.nothing")))];
}

/**
 * @param {Result} result
 * @param {boolean} isOpen
 * @param {HTMLElement | undefined} link Leads to the line with the error.
 */
function resultView({ name, passed, input, expected, actual, difference, drawings, error, line }, isOpen, link) {
  const badge = h("span", { class: `status ${passed ? "good" : "warn"}` }, passed ? t("task.passed") : t("task.not_yet"));
  // Any other error only repeats the two texts.
  const explanation = !difference || difference.hint || line ? error : undefined;
  const wanted = difference?.expected ?? (expected === undefined ? undefined : { text: expected });
  return h("li", null, h("details", { open: isOpen },
    h("summary", null, badge, " ", name),
    explanation && h("p", { class: "check-error" }, link, link && " ", withCode(explanation)),
    h("dl", null,
      input ? sample(t("task.input"), { text: input }) : null,
      difference?.subject && sample(t("task.subject"), { text: difference.subject }),
      wanted && sample(t("task.expected"), wanted),
      !drawings && (wanted || actual) ? sample(t("task.actual"), difference?.actual ?? { text: actual }) : null),
    drawings && h("div", { class: "check-drawings" },
      h("figure", null, h("figcaption", null, t("task.expected")), drawingOf(drawings.expected, t("task.expected_drawing"), drawings.actual)),
      h("figure", null, h("figcaption", null, t("task.actual")), drawingOf(drawings.actual, t("task.actual_drawing"), drawings.expected))),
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
      const isRepeated = place && checks.find(({ error, line }) => error === result.error && line === result.line) !== result;
      if (isRepeated) return resultView({ ...result, error: t("task.same_error") }, false, undefined);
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
