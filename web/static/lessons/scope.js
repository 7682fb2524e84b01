// Keeps a list to the current class, with a checkbox that shows the other classes too.

import { may } from "../api.js";
import { h } from "../dom.js";
import { t } from "../texts.js";
import { allClasses, classOf, onClasses, shownClass } from "./classes.js";

const keepsToClass = may("teach") || "pupil" in document.body.dataset;

/**
 * Whether a namespace is in the current class, or in none at all.
 * @param {string} namespace
 * @param {unknown} [isPupil] If truthy, the namespace is left out until the classes are known.
 */
export function inCurrentClass(namespace, isPupil) {
  if (!keepsToClass) return true;
  const lesson = classOf(namespace);
  return lesson ? lesson === shownClass() : !isPupil || namespace === document.body.dataset.home;
}

/**
 * Adds the checkbox after `sibling`, and returns a test like `inCurrentClass` that obeys it.
 * @param {Element} sibling
 * @param {() => void} changed Called when the test may give other results.
 * @returns {typeof inCurrentClass}
 */
export function classScope(sibling, changed) {
  const box = h("input", { id: "all-classes", type: "checkbox", onchange: changed });
  const label = h("label", { class: "check", hidden: true }, box, t("lessons.all_classes"));
  sibling.after(label);
  // The caller needs the result before its list can be shown.
  queueMicrotask(() => onClasses(() => {
    label.hidden = !keepsToClass || (allClasses()?.length ?? 0) < 2;
    changed();
  }));
  return (namespace, isPupil) => box.checked || inCurrentClass(namespace, isPupil);
}
