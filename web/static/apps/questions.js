// The questions that the bramble may ask before it updates an app.

import { Refusal } from "../api.js";
import { h } from "../dom.js";
import { t } from "../texts.js";
import { copyDetails, describeCopy, useCopy } from "./copies.js";
import { confirmFirst } from "./view.js";

/** @typedef {{ kind: string, text: import("./model.js").Reason, copies: import("./model.js").Kept[] }} Question */
/** @typedef {{ ask: boolean, confirmed: string[], give_up: string[], no_copy?: boolean }} Choices */

/**
 * @param {Question} question
 * @param {Choices} choices
 * @param {(choices: Choices) => Promise<void>} resend
 */
function askForRoom({ text: { text }, copies }, choices, resend) {
  const title = t("app_copies.room_title");
  // Without a new copy, there is no reason to delete the ones chosen so far.
  const other = { action: t("app_updates.no_copy"), act: () => resend({ ...choices, give_up: [], no_copy: true }) };
  if (!copies.length) {
    confirmFirst({ title, text, action: other.action }, other.act);
    return;
  }
  const details = h("ul", { class: "items" }, copies.map((copy) => (
    h("li", null, h("label", { class: "check" }, h("input", { type: "checkbox", value: copy.id }), describeCopy(copy))))));
  confirmFirst({ title, text, details, action: t("app_copies.give_up"), other }, async () => {
    const chosen = [...details.querySelectorAll(":checked")].map((box) => box.value);
    if (!chosen.length) throw new Refusal(0, t("app_copies.choose"));
    await resend({ ...choices, give_up: [...choices.give_up, ...chosen] });
  });
}

/**
 * Sends a request that may update an app, and repeats it with the user's answers until no question remains.
 * @template {{ question?: Question }} T
 * @param {(choices: Choices) => Promise<T>} request
 * @param {(response: T) => unknown} done Called only if the request is carried out.
 * @param {Choices} choices The answers so far.
 * @returns {Promise<void>}
 */
export async function withQuestions(request, done, choices = { ask: true, confirmed: [], give_up: [] }) {
  const response = await request(choices);
  if (!response.question) {
    await done(response);
    return;
  }
  const { kind, text: { text }, copies: [copy] } = response.question;
  const resend = (/** @type {Choices} */ next) => withQuestions(request, done, next);
  const act = () => resend({ ...choices, confirmed: [...choices.confirmed, kind] });
  if (kind === "room") {
    askForRoom(response.question, choices, resend);
  } else if (kind === "reverted" && copy) {
    confirmFirst({
      title: t("app_copies.reverted_title"),
      text,
      details: [copyDetails(copy), h("p", { class: "hint" }, t("app_copies.reverted_hint"))],
      action: t("app_copies.use"),
      isSafe: true,
      other: { action: t("app_copies.keep_current"), act },
    }, () => useCopy(copy));
  } else {
    confirmFirst({ title: t("app_updates.partial_title"), text, action: t("app_updates.anyway") }, act);
  }
}
