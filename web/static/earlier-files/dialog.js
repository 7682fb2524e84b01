// The dialog in which a function's earlier files can be viewed, downloaded, restored and deleted.

import { Refusal, json, send } from "../api.js";
import { preview } from "../data-file.js";
import { download } from "../data/elements.js";
import { $, h, notify, say, useStyles, withCode } from "../dom.js";
import { bytes } from "../format.js";
import { sure } from "../sure.js";
import { LANGUAGE, t } from "../texts.js";

useStyles("earlier-files/dialog.css");

/** @param {unknown} error */
const reasonOf = (error) => (error instanceof Refusal ? error.message : t("frame.no_answer"));

/** @type {(name: string, size: number, address: string) => HTMLElement} */
function fileView(name, size, address) {
  const place = h("div");
  const element = h("details", null, h("summary", null, name, " ", h("span", { class: "faint" }, bytes(size))), place);
  element.addEventListener("toggle", async () => {
    if (!element.open) return;
    try {
      const content = await (await send("GET", address)).blob();
      const onclick = () => download(content, name.slice(name.lastIndexOf("/") + 1));
      place.replaceChildren(...await preview(name, content), h("button", { type: "button", class: "quiet", onclick }, t("data_files.download")));
    } catch (error) {
      place.replaceChildren(h("p", { class: "problem" }, reasonOf(error)));
    }
  });
  return element;
}

/**
 * @param {string} address The address of the function's earlier files in the API.
 * @param {() => Promise<import("./notice.js").Earlier>} load
 * @param {() => unknown} restored
 */
export async function showSets(address, load, restored) {
  if ($("earlier-files")) return;
  const [list, note, problem] = [h("ol"), h("p", { class: "faint" }), h("p", { class: "problem", role: "alert" })];
  const question = h("p", { class: "line", role: "alert", hidden: true });
  const controls = h("fieldset", null, list);
  const close = h("button", { type: "button" }, t("data_files.close"));
  const dialog = h("dialog", { id: "earlier-files", class: "card", "aria-label": t("earlier_files.title") },
    h("div", { class: "line" }, h("h2", null, t("earlier_files.title")), close), h("p", null, t("earlier_files.about")), problem, question, controls, note);

  /** @param {() => Promise<unknown>} action */
  async function change(action) {
    controls.disabled = true;
    question.hidden = true;
    say(problem, await action().then(() => "", reasonOf));
    await draw();
    controls.disabled = false;
    close.focus();
  }

  /** @param {number} id */
  async function restore(id, replacesImage = false) {
    const response = await send("POST", `${address}/${id}/restore?with_code=${replacesImage}`).catch((error) => {
      if (replacesImage || error.id?.id !== "files.restore-needs-source") throw error;
      const onclick = () => change(() => restore(id, true));
      question.replaceChildren(t("earlier_files.image"), h("button", { type: "button", id: "replace-image", onclick }, t("earlier_files.replace_image")));
      question.hidden = false;
    });
    if (!response) return;
    const { notice } = await json(response);
    await restored();
    dialog.close();
    notify(notice ? t("earlier_files.restored_with", { notice: notice.text.replaceAll("`", "") }) : t("earlier_files.restored"));
  }

  /** @param {import("./notice.js").FileSet} set */
  function setView({ id, at, by, sentence, files, absent }) {
    const remove = h("button", { type: "button", class: "risky", "data-changes": true }, t("data_files.delete"));
    sure(remove, t("data_files.delete_sure"), () => change(() => send("DELETE", `${address}/${id}`)));
    return h("li", null,
      h("p", null, h("b", null, new Date(at).toLocaleString(LANGUAGE)), " ", t("activity.by", { user: by })),
      h("p", null, withCode(sentence.text)),
      Object.entries(files).map(([name, file]) => fileView(name, file.bytes, `${address}/${id}/files/${encodeURIComponent(name)}`)),
      absent.length > 0 && h("p", { class: "faint" }, t("earlier_files.absent", { names: absent.join(", ") })),
      h("p", { class: "line" }, h("button", { type: "button", class: "restore", "data-changes": true, onclick: () => change(() => restore(id)) }, t("earlier_files.restore")), remove));
  }

  async function draw() {
    const { sets, removed_early: count } = await load();
    list.replaceChildren(...sets.length > 0 ? sets.map(setView) : [h("li", null, t("earlier_files.none"))]);
    say(note, `${t("earlier_files.limits")} ${count > 0 ? t("earlier_files.removed_early", { count }) : ""}`);
  }

  close.addEventListener("click", () => dialog.close());
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  await draw();
  dialog.showModal();
}
