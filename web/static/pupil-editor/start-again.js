// Puts a task's starter back into a pupil's editor.

import { send } from "../api.js";
import { h } from "../dom.js";
import { attempt } from "../form.js";
import { apiOf, part } from "../tasks/page.js";
import { t } from "../texts.js";

/**
 * Adds the button, which asks first, and returns it.
 * @param {import("../tasks/page.js").Page} page
 * @param {() => void} done
 * @returns {HTMLElement}
 */
export function startAgain(page, done) {
  const unanswered = h("p", { id: "unanswered", class: "faint", role: "status" }, t("run.unanswered"));

  async function reset() {
    dialog.close();
    await page.stop();
    await page.replace(() => send("POST", `${apiOf(page.fn)}/task/reset`));
    part("#answer").replaceChildren(unanswered);
    done();
  }

  const dialog = h("dialog", { id: "start-again-dialog", class: "card", "aria-label": t("pupil_editor.start_again") },
    h("h2", null, t("pupil_editor.start_again_question")),
    h("p", null, t("pupil_editor.start_again_effect")),
    h("p", { class: "line" },
      h("button", { type: "button", id: "start-again-yes", class: "primary", onclick: () => attempt(reset) }, t("pupil_editor.start_again_yes")),
      h("button", { type: "button", autofocus: true, onclick: () => dialog.close() }, t("function.cancel"))));
  const button = h("button", { type: "button", id: "start-again", "data-needs": "change_functions", hidden: true, onclick: () => dialog.showModal() }, t("pupil_editor.start_again"));
  part("#more").before(button);
  document.body.append(dialog);
  return button;
}
