// Edits a text file in a volume.

import { Refusal, send } from "../../api.js";
import { notify, say } from "../../dom.js";
import { t } from "../../texts.js";
import { byId, submits } from "../view.js";

/** The size limit for editing. */
export const MAX_EDIT_BYTES = 1 << 20;

/** Returns the text, unless saving it would change bytes that the user has not edited. @param {ArrayBuffer} bytes */
function textOf(bytes) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    const hasMixedEndings = text.includes("\r") && /[\r\n]/.test(text.replaceAll("\r\n", ""));
    return text.includes("\0") || hasMixedEndings ? null : text;
  } catch {
    return null;
  }
}

/**
 * Returns a function that opens the file at an address of the API.
 * @param {() => Promise<unknown>} saved
 */
export function textEditor(saved) {
  const [dialog, form, area] = ["editing", "edit-file", "file-text"].map(byId);
  let file = { address: "", tag: "", ending: "\n" };
  byId("close-file").addEventListener("click", () => dialog.close());
  // Escape must not discard changes.
  dialog.addEventListener("cancel", (/** @type {Event} */ event) => area.value === area.defaultValue || event.preventDefault());
  submits(form, async () => {
    await send("PUT", file.address, new Blob([area.value.replaceAll("\n", file.ending)]), undefined, { "if-match": file.tag });
    dialog.close();
    notify(t("app_access.saved"));
    await saved();
  });
  return async (/** @type {string} */ name, /** @type {string} */ address) => {
    const response = await send("GET", address, undefined, "*/*");
    const bytes = await response.arrayBuffer().catch(() => {
      throw new Refusal(0, t("frame.no_answer"));
    });
    const text = textOf(bytes);
    if (text === null) throw new Refusal(0, t("app_access.not_text", { name }));
    file = { address, tag: response.headers.get("etag"), ending: text.includes("\r") ? "\r\n" : "\n" };
    area.defaultValue = text.replaceAll("\r", "");
    form.reset();
    say(byId("edit-title"), name);
    say(form.querySelector(".problem"), "");
    dialog.showModal();
  };
}
