// "Admit all": blinks the waiting Pis, asks for confirmation, and admits only those that it listed.

import { h, notify, say } from "./dom.js";
import { json, send } from "./api.js";
import { t } from "./texts.js";

/** @typedef {{ id: string, name: string, fingerprint: string, board: string, address: string }} WaitingPi */

/** Blinking is renewed while the dialog is open, so it stops soon after the page is closed. */
const BLINK_SECONDS = 120;
const RENEW_MILLISECONDS = 45_000;

/**
 * Opens the dialog. Its list never changes, so a Pi that starts waiting later is not admitted.
 * @param {WaitingPi[]} listed
 */
export function confirmAdmission(listed) {
  if (document.getElementById("admit-dialog")) return;
  const problem = h("p", { class: "problem", role: "alert" });
  const notes = listed.map(() => h("span", { class: "problem" }));
  const admit = h("button", { id: "admit-listed", class: "primary", onclick: confirm }, t("overview.admit_listed", { count: listed.length }));
  const cancel = h("button", { id: "admit-cancel", autofocus: true, onclick: () => dialog.close() }, t("overview.admit_cancel"));
  const rows = listed.map((pi, at) => h("li", { class: "knocker" },
    h("b", null, pi.name), h("code", null, pi.fingerprint), h("span", { class: "faint" }, `${pi.board.replace("Raspberry ", "")} · ${pi.address}`), notes[at]));
  const dialog = h("dialog", { id: "admit-dialog", class: "card", "aria-labelledby": "admit-title" },
    h("h2", { id: "admit-title" }, t("overview.admit_title")),
    h("p", null, t("overview.admit_check")),
    h("ul", { class: "rows" }, rows),
    h("p", { class: "hint" }, t("overview.admit_only_listed")),
    problem,
    h("p", { class: "line" }, admit, cancel));

  /** @param {number} seconds */
  const blink = (seconds) => Promise.all(listed.map((pi, at) => send("POST", `/api/v1/waiting/${pi.id}/identify`, { seconds })
    .then(() => say(notes[at], ""), (refusal) => say(notes[at], refusal.message))));
  let blinking = blink(BLINK_SECONDS);
  const renewal = setInterval(() => { blinking = blink(BLINK_SECONDS); }, RENEW_MILLISECONDS);
  let isDone = false;

  async function confirm() {
    admit.disabled = true;
    say(problem, "");
    try {
      const { admitted, skipped } = await json(await send("POST", "/api/v1/waiting/admit-listed", { nodes: listed.map((pi) => pi.id) }));
      if (admitted.length > 0) notify(t("overview.admitted", { count: admitted.length }));
      const names = listed.filter((pi) => skipped.includes(pi.id)).map((pi) => pi.name);
      isDone = names.length === 0;
      if (isDone) dialog.close();
      else say(problem, t("overview.admit_skipped", { names: names.join(", ") }));
    } catch (refusal) {
      say(problem, /** @type {Error} */ (refusal).message);
    }
    admit.disabled = false;
  }

  dialog.addEventListener("close", () => {
    clearInterval(renewal);
    dialog.remove();
    // A Pi stops blinking when it is admitted.
    if (!isDone) blinking.then(() => blink(0));
  });
  document.body.append(dialog);
  dialog.showModal();
}
