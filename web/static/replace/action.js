// A button that shows the bramble's refusal beside itself.

import { submits } from "../apps/view.js";
import { h } from "../dom.js";

/**
 * Returns a form with a single button. A refusal stays until the next attempt, so there is time to follow its advice.
 * @param {string} label
 * @param {() => unknown} act
 * @param {string} [style]
 */
export function action(label, act, style) {
  const form = h("form", { class: "line" }, h("button", { class: style }, label), h("p", { class: "problem", role: "alert" }));
  submits(form, async () => act());
  return form;
}
