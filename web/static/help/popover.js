// Explains a term in a small dialog beside it. `templates/boot.js` loads this module when a term is first selected.

import { h } from "../dom.js";
import { t } from "../texts.js";
import { TERMS } from "./terms.js";

/** The distance from the term and from the edges of the screen, in pixels. */
const GAP = 8;

const dialog = /** @type {HTMLDialogElement} */ (h("dialog", { id: "term", "aria-labelledby": "term-name", "aria-describedby": "term-meaning" }));
// The content fills the dialog, so only a click on the backdrop has the dialog itself as its target.
dialog.addEventListener("click", ({ target }) => target === dialog && dialog.close());
document.body.append(dialog);

const styled = new Promise((resolve) => {
  const href = new URL("popover.css", import.meta.url);
  const nonce = document.querySelector("script")?.nonce;
  document.head.append(h("link", { rel: "stylesheet", href, nonce, onload: resolve, onerror: resolve }));
});

/**
 * Places the dialog below `button`, or above it if there is no room.
 * @param {Element} button
 */
function place(button) {
  const { left, top, bottom } = button.getBoundingClientRect();
  const { offsetWidth: width, offsetHeight: height } = dialog;
  const fitsBelow = bottom + height + 2 * GAP <= innerHeight;
  dialog.style.left = `${Math.max(GAP, Math.min(left, document.documentElement.clientWidth - width - GAP))}px`;
  dialog.style.top = `${Math.max(GAP, fitsBelow ? bottom + GAP : top - height - GAP)}px`;
}

/**
 * Opens the explanation of the term that `button` marks.
 * @param {HTMLElement} button
 */
export async function explain(button) {
  const term = TERMS.find(({ id }) => id === button.dataset.term);
  await styled;
  if (!term || dialog.open) return;
  dialog.replaceChildren(h("div", null,
    h("h2", { id: "term-name" }, term.name),
    h("p", { id: "term-meaning" }, term.meaning),
    h("p", { class: "line" },
      // A new tab preserves whatever the user has typed on this page.
      h("a", { href: term.guide, target: "_blank" }, t("help.learn_more")),
      h("button", { type: "button", autofocus: true, onclick: () => dialog.close() }, t("help.close")))));
  // A live page may replace the button while the dialog is open.
  const current = () => (button.isConnected ? button : /** @type {HTMLElement?} */ (document.querySelector(`[data-term="${term.id}"]`)));
  dialog.onclose = () => current()?.focus();
  dialog.showModal();
  place(current() ?? button);
}
