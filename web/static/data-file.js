// The dialog for one data file, with a preview and buttons to download and delete it.

import { Refusal, send } from "./api.js";
import { download } from "./data/elements.js";
import { h, say } from "./dom.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

const PREVIEW_BYTES = 32 << 10;

/**
 * SVG is shown as text, because it could run scripts if it were opened in a new tab.
 * @param {string} name
 * @param {Blob} content
 */
async function preview(name, content) {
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
 * @param {() => Promise<unknown>} deleted
 */
export async function showFile(name, address, deleted) {
  const problem = h("p", { class: "problem", role: "alert" });
  const save = h("button", { type: "button", class: "primary", disabled: true }, t("data_files.download"));
  const close = h("button", { type: "button", autofocus: true }, t("data_files.close"));
  const remove = h("button", { type: "button", class: "risky" }, t("data_files.delete"));
  const dialog = h("dialog", { id: "data-file", class: "card", "aria-label": name }, h("h2", null, name), h("p", { class: "line" }, save, close, remove), problem);
  /** @param {unknown} error */
  const report = (error) => say(problem, error instanceof Refusal ? error.message : t("frame.no_answer"));

  close.addEventListener("click", () => dialog.close());
  dialog.addEventListener("close", () => dialog.remove());
  sure(remove, t("data_files.delete_sure"), () => send("DELETE", address).then(deleted).then(() => dialog.close(), report));
  document.body.append(dialog);
  dialog.showModal();
  try {
    const content = await (await send("GET", address)).blob();
    save.addEventListener("click", () => download(content, name.slice(name.lastIndexOf("/") + 1)));
    save.disabled = false;
    dialog.append(...await preview(name, content));
  } catch (error) {
    report(error);
  }
}
