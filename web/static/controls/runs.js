// The list of a function's last scheduled runs.

import { h, list, say, sayWithCode, set } from "../dom.js";
import { milliseconds } from "../format.js";
import { LANGUAGE, t } from "../texts.js";

/**
 * @typedef {object} Run
 * @property {string} due In the bramble's time zone.
 * @property {number} count
 * @property {number} attempts
 * @property {keyof typeof RESULTS} result
 * @property {string} [started]
 * @property {number} [duration_ms]
 * @property {boolean} [will_retry]
 * @property {string} [reason]
 * @property {string} [error]
 * @property {string} [log]
 * @property {string} [response]
 * @property {boolean} [redacted]
 */

const RESULTS = {
  running: [t("triggers.run_running"), "busy"],
  succeeded: [t("triggers.run_succeeded"), "good"],
  failed: [t("triggers.run_failed"), "bad"],
  timed_out: [t("triggers.run_timed_out"), "bad"],
  unknown: [t("triggers.run_unknown"), "warn"],
  not_started: [t("triggers.run_not_started"), "bad"],
  skipped: [t("triggers.run_skipped"), "rest"],
  missed: [t("triggers.run_missed"), "warn"],
};

const day = new Intl.DateTimeFormat(LANGUAGE, { weekday: "short", day: "numeric", month: "short", timeZone: "UTC" });

/** Formats a time as the bramble's clock showed it, whatever the browser's time zone. @param {string} time */
const when = (time) => `${day.format(new Date(`${time.slice(0, 19)}Z`))} ${time.slice(11, 19)}`;

/** @param {Run} run */
function remarks(run) {
  return [
    run.duration_ms !== undefined && milliseconds(run.duration_ms),
    run.count > 1 && t("triggers.run_count", { count: run.count }),
    run.attempts > 1 && t("triggers.run_attempt", { number: run.attempts }),
    run.will_retry && t("triggers.run_will_retry"),
  ]
    .filter(Boolean)
    .join(" · ");
}

/** Returns a folded block for one kind of output, and the function that fills it. @param {string} title */
function outputBlock(title) {
  const text = h("pre", { tabindex: 0, role: "group", "aria-label": title });
  const element = h("details", null, h("summary", null, title), text);
  return {
    element,
    /** @param {string} [output] */
    show(output) {
      say(text, output);
      element.hidden = !output;
    },
  };
}

function runRow() {
  const [time, result, facts] = [h("time"), h("span"), h("span", { class: "faint" })];
  const cause = h("p", { class: "hint" });
  const [log, response] = [outputBlock(t("triggers.run_log")), outputBlock(t("triggers.run_response"))];
  return {
    element: h("li", null, h("p", { class: "run-head" }, time, result, facts), cause, log.element, response.element),
    /** @param {Run} run */
    update(run) {
      const [label, kind] = RESULTS[run.result];
      set(say(time, when(run.due)), "datetime", run.due);
      set(say(result, label), "class", `status ${kind}`);
      say(facts, remarks(run));
      sayWithCode(cause, run.error ?? run.reason ?? "").hidden = !run.reason;
      log.show(run.log);
      response.show(run.response);
    },
  };
}

/**
 * Returns a function that shows runs in `card`, which is hidden while there are none.
 * @param {HTMLElement} card
 */
export function runsCard(card) {
  const showRows = list(
    card.querySelector("ol"),
    (/** @type {Run} */ run) => `${run.due} ${Boolean(run.started)}`,
    runRow,
  );
  const note = /** @type {HTMLElement} */ (card.querySelector(".run-private"));
  return (/** @type {Run[]} */ runs) => {
    showRows(runs);
    card.hidden = runs.length === 0;
    note.hidden = !runs.some((run) => run.redacted);
  };
}
