// One row in the table of queued calls.

import { h, say, set, withCode } from "../dom.js";
import { ago } from "../format.js";
import { LANGUAGE, t } from "../texts.js";

/** @typedef {"waiting" | "running" | "failed"} State */
/**
 * @typedef {object} Call
 * @property {number} number
 * @property {State} state
 * @property {string} queued_at
 * @property {keyof typeof ORIGINS} [origin]
 * @property {number} attempts
 * @property {string} [reason] Why it failed permanently.
 * @property {string} [error]
 * @property {string} [error_response]
 * @property {number} [next_attempt_seconds]
 */

const STATES = {
  waiting: [t("queue.waiting"), "rest"],
  running: [t("queue.running"), "busy"],
  failed: [t("queue.failed"), "bad"],
};

const ORIGINS = {
  request: t("queue.by_request"),
  callback: t("queue.by_callback"),
  mqtt: t("queue.by_mqtt"),
  event: t("queue.by_event"),
};

const relative = new Intl.RelativeTimeFormat(LANGUAGE, { style: "short" });

/**
 * Describes when a call runs next. The server sends a delay instead of a time, because a Pi's clock may be wrong.
 * @param {Call} call
 */
function nextAttempt({ state, next_attempt_seconds: seconds }) {
  if (state !== "waiting") return state === "failed" ? t("queue.never") : "";
  if (seconds === undefined) return t("queue.soon");
  return seconds <= 120 ? relative.format(seconds, "second") : relative.format(Math.round(seconds / 60), "minute");
}

/**
 * Returns the contents of the cell with a call's last error.
 * @param {Call} call
 */
function lastError({ error, error_response: response, reason }) {
  const text = error ?? reason;
  return [...text ? withCode(text) : [], ...response ? [h("code", { class: "note" }, response)] : []];
}

/**
 * Creates the row of a call, for `list` in dom.js.
 * @param {number} number
 * @param {{ has: (number: number) => boolean, set: (number: number, isSelected: boolean) => void }} selection
 */
export function callRow(number, selection) {
  const box = h("input", { type: "checkbox", "aria-label": t("queue.select", { number }) });
  box.addEventListener("change", () => selection.set(number, box.checked));
  const state = h("span");
  const [time, origin] = [h("time"), h("span", { class: "faint" })];
  const attempts = h("td", { class: "queue-attempts", "data-label": t("queue.attempts") });
  const error = h("td", { class: "queue-error" });
  const next = h("td", { class: "queue-next", "data-label": t("queue.next_attempt") });
  let shownError = "";
  return {
    element: h("tr", null, h("td", { class: "queue-pick", "data-needs": "change_functions" }, box),
      h("th", { scope: "row" }, `#${number}`), h("td", null, state), h("td", { class: "queue-origin" }, time, " ", origin), attempts, error, next),
    /** @param {Call} call */
    update(call) {
      const [label, kind] = STATES[call.state];
      box.checked = selection.has(number);
      set(say(state, label), "class", `status ${kind}`);
      set(say(time, ago(call.queued_at)), "datetime", call.queued_at);
      say(origin, call.origin && ORIGINS[call.origin]);
      say(attempts, call.attempts);
      say(next, nextAttempt(call));
      // Replacing the cell at every refresh would clear the text that a user has selected in it.
      const key = JSON.stringify([call.error, call.error_response, call.reason]);
      if (key !== shownError) error.replaceChildren(...lastError(call));
      shownError = key;
    },
  };
}
