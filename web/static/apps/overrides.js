// The override files of a project, which the bramble merges into its Compose file.

import { h } from "../dom.js";
import { t } from "../texts.js";
import { byId } from "./view.js";

/** @typedef {import("./model.js").Override} Override */

/**
 * Shows a field for each override file, and returns the function that draws them again.
 * @param {Override[]} overrides The files to send, which this changes in place.
 * @param {() => void} changed
 */
export function overrideFields(overrides, changed) {
  /** @param {Override} file @param {number} index */
  function field(file, index) {
    const id = `override-${index}`;
    const text = h("textarea", {
      id,
      rows: "8",
      wrap: "off",
      autocapitalize: "none",
      spellcheck: "false",
      "data-file": file.name,
    });
    text.value = file.compose;
    text.addEventListener("input", () => {
      file.compose = text.value;
      changed();
    });
    function remove() {
      overrides.splice(index, 1);
      show();
      changed();
    }
    const label = h("label", { for: id }, t("apps.override", { name: file.name }));
    const button = h(
      "button",
      { type: "button", class: "quiet", "aria-label": t("apps.remove_file", { name: file.name }), onclick: remove },
      t("apps.remove"),
    );
    return [h("div", { class: "line spread" }, label, button), text];
  }

  function show() {
    byId("overrides").hidden = !overrides.length;
    byId("overrides").replaceChildren(...overrides.flatMap(field));
  }

  show();
  return show;
}
