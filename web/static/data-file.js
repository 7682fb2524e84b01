// The dialog for one data file, in which it can be viewed, downloaded and deleted. A short text can also be edited.

import { Refusal, send } from "./api.js";
import { download } from "./data/elements.js";
import { h, say } from "./dom.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

const PREVIEW_BYTES = 32 << 10;

/**
 * Returns the text in `content`, or null if it is long or a text field would damage it.
 * @param {Blob} content
 */
async function editableText(content) {
  if (content.size > PREVIEW_BYTES) return null;
  const text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(await content.arrayBuffer());
  return /[^\P{Cc}\t\n\r]|\uFFFD/u.test(text) ? null : text;
}

/**
 * Saves an edit with the file's own line endings, unless a run or another user has changed the file.
 * @param {string} address
 * @param {string} original
 * @param {string} edited
 */
async function saveText(address, original, edited) {
  if (await editableText(await (await send("GET", address)).blob()) !== original) throw new Refusal(409, t("data_files.changed"));
  await send("PUT", address, new Blob([edited.replace(/\n/g, /\r\n?|\n/.exec(original)?.[0] ?? "\n")]));
}

/**
 * SVG is shown as text, because it could run scripts if it were opened in a new tab.
 * @param {string} name
 * @param {Blob} content
 */
export async function preview(name, content) {
  if (/\.(png|jpe?g|gif|webp|bmp)$/i.test(name)) {
    const src = URL.createObjectURL(content);
    const release = () => URL.revokeObjectURL(src);
    return [h("img", { src, alt: name, onload: release, onerror: release })];
  }
  const text = await content.slice(0, PREVIEW_BYTES).text();
  if (text.includes("\0")) return [h("p", { class: "faint" }, t("data_files.no_preview"))];
  const note = content.size > PREVIEW_BYTES ? [h("p", { class: "faint" }, t("data_files.shortened"))] : [];
  return [h("pre", { tabindex: 0 }, text), ...note];
}

/**
 * @param {string} name
 * @param {string} address The file's address in the API.
 * @param {() => Promise<unknown>} changed
 */
export async function showFile(name, address, changed) {
  const problem = h("p", { class: "problem", role: "alert" });
  const get = h("button", { type: "button", disabled: true }, t("data_files.download"));
  const close = h("button", { type: "button", autofocus: true }, t("data_files.close"));
  const remove = h("button", { type: "button", class: "risky" }, t("data_files.delete"));
  const dialog = h("dialog", { id: "data-file", class: "card", "aria-label": name }, h("h2", null, name), h("p", { class: "line" }, get, close, remove), problem);
  /** @param {unknown} error */
  const report = (error) => say(problem, error instanceof Refusal ? error.message : t("frame.no_answer"));

  close.addEventListener("click", () => dialog.close());
  dialog.addEventListener("close", () => dialog.remove());
  sure(remove, t("data_files.delete_sure"), () => send("DELETE", address).then(changed).then(() => dialog.close(), report));
  document.body.append(dialog);
  dialog.showModal();
  try {
    const content = await (await send("GET", address)).blob();
    get.addEventListener("click", () => download(content, name.slice(name.lastIndexOf("/") + 1)));
    get.disabled = false;
    const text = await editableText(content);
    if (text === null) {
      dialog.append(...await preview(name, content));
      return;
    }
    const save = h("button", { type: "button", class: "primary", disabled: true }, t("data_files.save"));
    const field = h("textarea", { rows: 10, wrap: "off", spellcheck: "false", autocapitalize: "off", "aria-label": name }, text);
    field.addEventListener("input", () => { save.disabled = false; });
    save.addEventListener("click", () => saveText(address, text, field.value).then(changed).then(() => dialog.close(), report));
    dialog.append(field, h("p", null, save));
  } catch (error) {
    report(error);
  }
}
