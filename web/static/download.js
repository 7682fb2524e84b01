// Downloads from the management API. A plain link would lack the session key.

import { send } from "./api.js";
import { h } from "./dom.js";
import { attempt } from "./form.js";

/** How long the browser has to save a file. */
const SAVE_MS = 60_000;

/**
 * Handles a click on a link that has the attribute `download`.
 * @param {Event} event
 */
export function download(event) {
  event.preventDefault();
  const { href, download: name } = /** @type {HTMLAnchorElement} */ (event.currentTarget);
  attempt(async () => {
    const response = await send("GET", href, undefined, "*/*");
    const address = URL.createObjectURL(await response.blob());
    h("a", { href: address, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(address), SAVE_MS);
  });
}
