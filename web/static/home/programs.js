// Lists the programs of a pupil that are not tasks, and deletes them.

import { send } from "../api.js";
import { forgetCalls } from "../calls.js";
import { h, list, notify, say } from "../dom.js";
import { attempt } from "../form.js";
import { pageOf } from "../format.js";
import { kept, shelf } from "../kept.js";
import { RUNTIMES, part } from "../lessons/parts.js";
import { t } from "../texts.js";
import { editorOf, namespace } from "./page.js";

/** The name is empty for a new program that exists only as a draft. @typedef {{ name: string, href: string, hasDraft: boolean }} Entry */

const dialog = /** @type {HTMLDialogElement} */ (part("delete"));
part("delete-no").addEventListener("click", () => dialog.close());

/** @param {string} name */
async function remove(name) {
  dialog.close();
  await send("DELETE", `/system/functions?namespace=${namespace}`, { functionName: name, namespace });
  for (const draft of kept(`${namespace}/${name}`).others()) draft.forget();
  shelf("request").forget(`${namespace}/${name}`);
  forgetCalls({ namespace, name });
  notify(t("home.deleted", { name }));
  part("new-program").focus();
}

/** @param {string} name */
function askToDelete(name) {
  say(part("delete-title"), t("home.delete_question", { name }));
  part("delete-yes").onclick = () => attempt(() => remove(name));
  dialog.showModal();
}

/** @param {Entry} entry */
function row({ name, href }) {
  const draft = h("span", { class: "note" }, t("home.draft"));
  const button = { type: "button", class: "quiet", "data-needs": "change_functions", "aria-label": t("home.delete_named", { name }), onclick: () => askToDelete(name) };
  return {
    element: h("li", { "data-name": name },
      h("div", { class: "about" }, h("a", { href }, name || t("home.unnamed")), draft),
      name && h("button", button, t("home.delete"))),
    update(/** @type {Entry} */ { hasDraft }) {
      draft.hidden = !hasDraft;
    },
  };
}

const showRows = list(part("my-programs"), (/** @type {Entry} */ { href }) => href, row);

/**
 * @param {import("./page.js").Program[]} programs
 * @param {string[]} drafted The names of the programs that have a draft.
 */
export function showPrograms(programs, drafted) {
  const entries = programs.map(({ name, image }) => ({
    name,
    href: RUNTIMES.includes(image) ? editorOf(name) : pageOf({ namespace, name }),
    hasDraft: drafted.includes(name),
  }));
  if (drafted.includes("")) entries.unshift({ name: "", href: "/ui/new", hasDraft: true });
  showRows(entries);
  part("no-programs").hidden = entries.length > 0;
}
