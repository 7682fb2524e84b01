// Shows the first steps until this user dismisses them in this browser.

import { $ } from "../dom.js";

const card = /** @type {HTMLElement} */ ($("newcomer"));
const key = `bramble-welcomed ${document.querySelector("header .user")?.getAttribute("data-user")}`;

try {
  card.hidden = key in localStorage;
} catch {
  card.hidden = false;
}

$("dismiss")?.addEventListener("click", () => {
  card.hidden = true;
  $("content")?.focus();
  try {
    localStorage.setItem(key, "");
  } catch {
    // Without storage, the card returns on the next visit.
  }
});
