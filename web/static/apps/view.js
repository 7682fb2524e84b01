// The building blocks that the pages for apps share.

import { Refusal } from "../api.js";
import { $, h, say, set } from "../dom.js";
import { sends } from "../form.js";
import { t } from "../texts.js";

const POLL_MS = 1500;
const PRESSED_RETRY_MS = 100;

/** Returns an element that the template is known to have. @type {(id: string) => any} */
export const byId = $;

/** @type {WeakMap<Element, string>} */
const drawn = new WeakMap();
/** The timers of the redraws that wait for a click to end. @type {WeakMap<Element, number>} */
const postponed = new WeakMap();

/**
 * Fills `parent` with an element for each item. It does nothing if the items are unchanged, so that focus and selection survive.
 * @template T
 * @param {Element} parent
 * @param {T[]} items
 * @param {(item: T) => Node} render
 */
export function draw(parent, items, render) {
  clearTimeout(postponed.get(parent));
  // The browser drops a click if its target is replaced between the press and the release.
  if (parent.querySelector(":active")) {
    postponed.set(parent, setTimeout(draw, PRESSED_RETRY_MS, parent, items, render));
    return;
  }
  const key = JSON.stringify(items);
  if (drawn.get(parent) !== key) parent.replaceChildren(...items.map(render));
  drawn.set(parent, key);
}

/**
 * Calls `look`, and shows its error in `problem`. Returns whether it succeeded.
 * @param {() => Promise<unknown>} look
 * @param {HTMLElement} problem
 */
export async function tryTo(look, problem) {
  try {
    await look();
    say(problem, "");
    return true;
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    say(problem, error.message);
    return false;
  }
}

/**
 * Calls `look` until it succeeds.
 * @param {() => Promise<unknown>} look
 * @param {HTMLElement} problem
 */
export async function load(look, problem) {
  if (!await tryTo(look, problem)) setTimeout(load, POLL_MS, look, problem);
}

/**
 * Calls `look` regularly while the page is visible, because apps have no live events. Returns a function that calls it at once.
 * @param {() => Promise<unknown>} look
 * @param {HTMLElement} problem
 */
export function poll(look, problem) {
  /** @type {Promise<unknown>} */
  let latest = Promise.resolve();
  // One at a time, so that an old response never replaces a newer one.
  function refresh() {
    latest = latest.then(() => tryTo(look, problem));
    return latest;
  }
  async function repeat() {
    if (!document.hidden) await refresh();
    setTimeout(repeat, POLL_MS);
  }
  repeat();
  return refresh;
}

/**
 * Makes `form` call `act` when it is submitted, unless the previous call is still running.
 * @param {HTMLFormElement} form
 * @param {() => Promise<unknown>} act
 */
export function submits(form, act) {
  const button = /** @type {HTMLElement} */ (form.querySelector("button:not([type])"));
  sends(form, async () => {
    if (button.hasAttribute("aria-busy")) return;
    set(button, "aria-busy", "true");
    await act().finally(() => set(button, "aria-busy", null));
  });
}

/**
 * Asks before doing something, which looks dangerous unless it `isSafe`. `act` learns whether the optional checkbox was ticked.
 * `other` is a second way to continue.
 * @param {{ title: string, text: string, details?: Node | Node[], action: string, isSafe?: boolean, checkbox?: string,
 *   required?: boolean, other?: { action: string, act: () => Promise<unknown> } }} question
 * @param {(ticked: boolean) => Promise<unknown>} act
 */
export function confirmFirst({ title, text, details, action, isSafe, checkbox, required, other }, act) {
  let chosen = act;
  const box = h("input", { type: "checkbox", required });
  const cancel = h("button", { type: "button", autofocus: true }, t("function.cancel"));
  const form = h("form", { class: "part" },
    h("h2", { id: "confirm-title" }, title),
    h("p", null, text),
    details,
    checkbox && h("label", { class: "check" }, box, checkbox),
    h("p", { class: "problem", role: "alert" }),
    h("p", { class: "line" },
      h("button", { class: isSafe ? "primary" : "bad", onclick: () => { chosen = act; } }, action),
      other && h("button", { class: "risky", onclick: () => { chosen = other.act; } }, other.action),
      cancel));
  const dialog = h("dialog", { class: "card confirm", "aria-labelledby": "confirm-title", onclose: () => dialog.remove() }, form);
  cancel.addEventListener("click", () => dialog.close());
  submits(form, async () => {
    await chosen(box.checked);
    dialog.close();
  });
  document.body.append(dialog);
  dialog.showModal();
}
