// Typing in the console. A line is edited in an ordinary field, which every on-screen keyboard supports, and sent with Enter.

import { h } from "../dom.js";
import { t } from "../texts.js";

const [INTERRUPT, END_OF_INPUT] = ["\x03", "\x04"];
/** A terminal accepts 4,095 bytes in a line, and a character can take three. */
const MAX_LENGTH = 1300;

/**
 * Adds a field to the end of `screen`, until `signal` is aborted. Returns it, and a button that ends the input.
 * @param {HTMLElement} screen
 * @param {(text: string) => void} type
 * @param {AbortSignal} signal
 */
export function keyboard(screen, type, signal) {
  /** @type {HTMLInputElement} */
  const field = h("input", {
    id: "console-input", "aria-label": t("console.input"), maxlength: MAX_LENGTH,
    enterkeyhint: "send", autocomplete: "off", autocapitalize: "none", autocorrect: "off", spellcheck: "false",
  });
  const form = h("form", { method: "dialog" }, field);
  const fit = () => field.style.setProperty("--length", String(field.value.length));
  /** @param {string} text @param {string} rest What stays in the field. */
  function send(text, rest = "") {
    type(text);
    field.value = rest;
    fit();
    screen.scrollTop = screen.scrollHeight;
  }
  const endInput = () => send((field.value && `${field.value}\n`) + END_OF_INPUT);
  const end = h("button", { type: "button", id: "end-input", class: "quiet", onclick: endInput }, t("console.end_input"));

  form.addEventListener("submit", (/** @type {Event} */ event) => {
    event.preventDefault();
    send(`${field.value}\n`);
  });
  field.addEventListener("input", fit);
  field.addEventListener("keydown", (event) => {
    if (event.ctrlKey && event.key === "d") endInput();
    else if (event.ctrlKey && event.key === "c" && field.selectionStart === field.selectionEnd) send(INTERRUPT);
    else return;
    event.preventDefault();
  });
  field.addEventListener("paste", (event) => {
    const pasted = event.clipboardData?.getData("text/plain").replace(/\r\n?/g, "\n") ?? "";
    const cut = pasted.lastIndexOf("\n") + 1;
    if (!cut) return;
    event.preventDefault();
    send(field.value.slice(0, field.selectionStart ?? 0) + pasted.slice(0, cut), pasted.slice(cut) + field.value.slice(field.selectionEnd ?? 0));
  });
  screen.addEventListener("click", () => String(getSelection()) || field.focus(), { signal });
  signal.addEventListener("abort", () => [form, end].forEach((element) => element.remove()));
  screen.append(form);
  return { field, end };
}
