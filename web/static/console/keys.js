// Single keys for a program: the characters that a terminal sends for them, and buttons for those that a tablet lacks.

import { h } from "../dom.js";
import { t } from "../texts.js";

export const ERASE = "\x7f";

/** @type {Record<string, string>} */
const CHARACTERS = { Enter: "\r", Tab: "\t", Escape: "\x1b", Backspace: ERASE };
/** @type {Record<string, string>} */
const LETTERS = { ArrowUp: "A", ArrowDown: "B", ArrowRight: "C", ArrowLeft: "D", End: "F", Home: "H", F1: "P", F2: "Q", F3: "R", F4: "S" };
/** @type {Record<string, number>} */
const NUMBERS = { Insert: 2, Delete: 3, PageUp: 5, PageDown: 6, F5: 15, F6: 17, F7: 18, F8: 19, F9: 20, F10: 21 };
const BUTTONS = { ArrowLeft: "←", ArrowUp: "↑", ArrowDown: "↓", ArrowRight: "→", Enter: "Enter", Escape: "Esc", Tab: "Tab" };

/**
 * Returns the characters for a key, or nothing if it types text or belongs to the browser, as Ctrl+V does.
 * @param {{ key: string, ctrlKey?: boolean, altKey?: boolean, metaKey?: boolean }} press
 * @param {boolean} hasApplicationKeys Whether the program has asked for the second form of the arrow keys, as curses does.
 */
export function sequenceOf({ key, ctrlKey, altKey, metaKey }, hasApplicationKeys) {
  if (altKey || metaKey) return undefined;
  if (ctrlKey) return /^[a-uw-z]$/i.test(key) ? String.fromCharCode(key.charCodeAt(0) % 32) : undefined;
  if (key in LETTERS) return `\x1b${hasApplicationKeys || key.startsWith("F") ? "O" : "["}${LETTERS[key]}`;
  return key in NUMBERS ? `\x1b[${NUMBERS[key]}~` : CHARACTERS[key];
}

/** Returns the keys that turn the text `before` into `after`. @param {string} before @param {string} after */
export function keysBetween(before, after) {
  const kept = [...before];
  while (!after.startsWith(kept.join(""))) kept.pop();
  return ERASE.repeat([...before].length - kept.length) + after.slice(kept.join("").length);
}

/** @param {(key: string) => void} press @returns {HTMLFieldSetElement} */
export function keyRow(press) {
  const buttons = Object.entries(BUTTONS).map(([key, label]) => h("button", { type: "button", "data-key": key, onclick: () => press(key) }, label));
  // The buttons do not take the focus, which would close an on-screen keyboard.
  return h("fieldset", { class: "key-row", "aria-label": t("console.keys"), onmousedown: (/** @type {Event} */ event) => event.preventDefault() }, buttons);
}
