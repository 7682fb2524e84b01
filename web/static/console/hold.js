// A button that stays down for as long as a finger, the mouse or a key holds it.

import { h, set } from "../dom.js";

/** Even a quick tap lasts this long, so that a program that polls the button notices it. */
const MIN_PRESS_MS = 150;

/**
 * @param {string} label
 * @param {(isDown: boolean) => void} changed
 * @returns {HTMLButtonElement}
 */
export function holdButton(label, changed) {
  let [isDown, pressedAt, timer] = [false, 0, 0];
  /** @param {boolean} down */
  function change(down) {
    clearTimeout(timer);
    if (down !== isDown) changed(down);
    isDown = down;
    set(button, "data-down", down);
  }
  function press() {
    change(false);
    change(true);
    pressedAt = performance.now();
  }
  function release() {
    clearTimeout(timer);
    timer = window.setTimeout(change, pressedAt + MIN_PRESS_MS - performance.now(), false);
  }
  /** @param {KeyboardEvent} event */
  function key(event) {
    if (event.key !== " " && event.key !== "Enter") return;
    event.preventDefault();
    if (event.type === "keyup") release();
    else if (!event.repeat) press();
  }
  const button = h("button", {
    type: "button", class: "hold", onpointerdown: press, onpointerup: release, onpointerleave: release, onblur: release, onkeydown: key, onkeyup: key,
    oncontextmenu: (/** @type {Event} */ event) => event.preventDefault(),
    // A screen reader sends only a click.
    onclick(/** @type {MouseEvent} */ { detail }) {
      if (detail === 0) press();
      release();
    },
  }, label);
  return button;
}
