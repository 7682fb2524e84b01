// Typing in the console. A line is edited in an ordinary field, which every on-screen keyboard supports, and sent with Enter.
// The same field hides a password, or passes on each key at once, if the program has set its terminal to do so.

import { h } from "../dom.js";
import { t } from "../texts.js";
import { ERASE, keyRow, keysBetween, sequenceOf } from "./keys.js";

const [INTERRUPT, END_OF_INPUT] = ["\x03", "\x04"];
/** A terminal accepts 4,095 bytes in a line, and a character can take three. */
const MAX_LENGTH = 1300;
/** Many programs return to reading lines for a moment after each key. The field ignores that for this long. */
const LINGER_MS = 400;
const LABELS = new Map([["lines", t("console.input")], ["password", t("console.password")], ["keys", t("console.press")]]);

/**
 * Adds a field to the end of `screen`, until `signal` is aborted. Returns it, a button that ends the input, and a
 * function that takes the mode of a `keyboard` event.
 * @param {HTMLElement} screen
 * @param {(text: string) => void} type
 * @param {AbortSignal} signal
 * @param {() => boolean} hasApplicationKeys
 */
export function keyboard(screen, type, signal, hasApplicationKeys) {
  /** @type {HTMLInputElement} */
  const field = h("input", {
    id: "console-input", "aria-label": t("console.input"), maxlength: MAX_LENGTH,
    enterkeyhint: "send", autocomplete: "off", autocapitalize: "none", autocorrect: "off", spellcheck: "false",
  });
  const form = h("form", { method: "dialog" }, field);
  let mode = "lines";
  let linger = 0;
  /** The part of the field that has already been sent as single keys. */
  let passed = "";
  const fit = () => field.style.setProperty("--length", String(field.value.length));
  /** @param {string} text @param {string} rest What stays in the field. */
  function send(text, rest = "") {
    if (text) type(text);
    passed = "";
    field.value = rest;
    fit();
    screen.scrollTop = screen.scrollHeight;
  }
  const endInput = () => send((field.value && mode !== "keys" ? `${field.value}\n` : "") + END_OF_INPUT);
  const end = h("button", { type: "button", id: "end-input", class: "quiet", onclick: endInput }, t("console.end_input"));
  const row = keyRow((key) => send((mode === "keys" ? "" : field.value) + sequenceOf({ key }, hasApplicationKeys())));

  /** Android composes whole words, whose letters must not wait. An accent does wait for its letter. */
  function passKeys(isComposing = false) {
    const keys = keysBetween(passed, field.value);
    if (!isComposing) {
      send(keys);
    } else if (/(^|[\p{Ll}\p{Lu}\d])$/u.test(field.value)) {
      type(keys);
      passed = field.value;
    }
  }
  /** @param {string} next */
  function enter(next) {
    if (next === mode || signal.aborted) return;
    // An unfinished password must never be revealed.
    if (mode !== "lines") send("");
    field.dataset.mode = mode = next;
    // Browsers neither save a one-time code, nor fill in the portal's password for it.
    field.autocomplete = mode === "password" ? "one-time-code" : "off";
    field.type = mode === "password" ? "password" : "text";
    field.setAttribute("aria-label", LABELS.get(mode) ?? "");
    row.disabled = mode === "password";
    if (mode !== "keys") return;
    if (!row.parentNode) screen.after(row);
    passKeys();
  }
  /** @param {string} next */
  function setMode(next) {
    clearTimeout(linger);
    if (mode === "keys" && next === "lines") linger = window.setTimeout(enter, LINGER_MS, next);
    else if (LABELS.has(next)) enter(next);
  }

  form.addEventListener("submit", (/** @type {Event} */ event) => {
    event.preventDefault();
    send(mode === "keys" ? "\r" : `${field.value}\n`);
  });
  field.addEventListener("input", (event) => (mode === "keys" ? passKeys(/** @type {InputEvent} */ (event).isComposing) : fit()));
  field.addEventListener("compositionend", () => mode === "keys" && passKeys());
  // The start of a line may already be in the terminal. Some on-screen keyboards report Backspace only in this way.
  field.addEventListener("beforeinput", ({ inputType }) => inputType === "deleteContentBackward" && !field.value && type(ERASE));
  field.addEventListener("keydown", (event) => {
    // A game may be busy between two keys, so its arrows and Escape are sent unless a line has been begun.
    const wantsKeys = mode === "keys" || (mode === "lines" && row.isConnected && !field.value);
    // Tab always moves the focus, so that nobody is trapped here. It has a button instead.
    const sequence = wantsKeys && event.key !== "Tab" && !event.isComposing && sequenceOf(event, hasApplicationKeys());
    if (sequence) send(sequence);
    else if (event.ctrlKey && event.key === "d") endInput();
    else if (event.ctrlKey && event.key === "c" && field.selectionStart === field.selectionEnd) send(INTERRUPT);
    else return;
    event.preventDefault();
  });
  field.addEventListener("paste", (event) => {
    const pasted = event.clipboardData?.getData("text/plain").replace(/\r\n?/g, "\n") ?? "";
    const cut = pasted.lastIndexOf("\n") + 1;
    if (!cut) return;
    event.preventDefault();
    if (mode === "keys") send(pasted.replaceAll("\n", "\r"));
    else send(field.value.slice(0, field.selectionStart ?? 0) + pasted.slice(0, cut), pasted.slice(cut) + field.value.slice(field.selectionEnd ?? 0));
  });
  screen.addEventListener("click", () => String(getSelection()) || field.focus(), { signal });
  signal.addEventListener("abort", () => [form, end, row].forEach((element) => element.remove()));
  screen.append(form);
  return { field, end, setMode };
}
