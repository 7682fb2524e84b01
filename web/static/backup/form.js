// The form with which the guided pages restore a backup file.

import { Refusal } from "../api.js";
import { confirmFirst, submits } from "../apps/view.js";
import { h, say } from "../dom.js";
import { t } from "../texts.js";
import { restoreBackup } from "./transfer.js";

/**
 * Creates a form that uploads a backup to `path`. Hiding only its `controls` leaves the result or the error visible.
 * @param {string} path
 * @param {() => unknown} onRestored
 */
export function restoreForm(path, onRestored) {
  const file = h("input", { type: "file", accept: ".bramble", required: true });
  const passphrase = h("input", { type: "password", autocomplete: "off", required: true });
  const result = h("p", { role: "status" });
  const controls = h("div", { class: "part" },
    h("p", { class: "hint" }, t("restore.which_file")),
    h("div", { class: "line ends" },
      h("label", { class: "field" }, t("restore.file"), file),
      h("label", { class: "field" }, t("backup.its_passphrase"), passphrase),
      h("button", null, t("restore.submit"))));
  const form = h("form", { class: "part" }, controls, h("p", { class: "problem", role: "alert" }), result);

  async function restore(query = "") {
    say(result, t("restore.uploading"));
    const summary = await restoreBackup(path + query, { file, passphrase }).finally(() => say(result, ""));
    say(result, summary);
    form.reset();
    await onRestored();
  }

  submits(form, () => restore().catch((error) => {
    if (!(error instanceof Refusal && error.status === 428)) throw error;
    confirmFirst({ title: t("restore.in_use"), text: error.message, action: t("backup.add"), isSafe: true }, () => restore("?confirmed=true"));
  }));
  return { form, controls };
}
