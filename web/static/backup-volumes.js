// The volumes that a backup excludes, either once or always.

import { send } from "./api.js";
import { h } from "./dom.js";
import { attempt } from "./form.js";
import { bytes } from "./format.js";
import { t } from "./texts.js";

/** @typedef {{ app: string, name: string, bytes: number | null, excluded: boolean }} Volume */

/** @param {Volume} volume */
function row({ app, name, bytes: size, excluded }) {
  const path = `${app}/${name}`;
  const once = h("input", { type: "checkbox", name: "exclude", value: path, checked: excluded });
  const always = h("input", { type: "checkbox", name: "always", value: path, checked: excluded });
  always.addEventListener("change", () => attempt(async () => {
    const wanted = always.checked;
    try {
      await send(wanted ? "PUT" : "DELETE", `/api/v1/backup/exclusions/${encodeURIComponent(app)}/${encodeURIComponent(name)}`);
    } catch (error) {
      always.checked = !wanted;
      throw error;
    }
    // The form returns to its defaults after a download.
    for (const box of [once, always]) box.checked = box.defaultChecked = wanted;
  }));
  return h("p", { class: "line", role: "group", "aria-label": path },
    h("code", null, path),
    size === null ? null : h("span", { class: "hint" }, bytes(size)),
    h("label", { class: "check" }, once, t("backup.exclude_once")),
    h("label", { class: "check" }, always, t("backup.exclude_always")));
}

/**
 * Lists the volumes in `parent`.
 * @param {HTMLElement} parent
 * @param {Volume[]} volumes
 */
export function showVolumes(parent, volumes) {
  parent.replaceChildren(...volumes.map(row));
}
