// A button that copies the text of an element.

import { say } from "./dom.js";
import { t } from "./texts.js";

/**
 * Makes `button` copy the text of `source`. The Clipboard API needs HTTPS, so this copies a selection instead.
 * @param {HTMLElement} button
 * @param {HTMLElement} source A visible element or input.
 */
export function copyButton(button, source) {
  const label = button.textContent;
  button.setAttribute("aria-live", "polite");
  button.addEventListener("click", () => {
    if (source instanceof HTMLInputElement) source.select();
    else getSelection()?.selectAllChildren(source);
    say(button, document.execCommand("copy") ? t("people.copied") : t("people.copy_by_hand"));
  });
  button.addEventListener("blur", () => say(button, label));
}
