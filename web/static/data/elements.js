// DOM helpers of the Data tab.

import { $, h } from "../dom.js";

/** How long a download has to start before its data is released. */
const RELEASE_MS = 60_000;

/**
 * Returns an element of `data/panel.html`, by its id without the prefix.
 * @param {string} name
 */
export const part = (name) => /** @type {HTMLElement} */ ($(`data-${name}`));

/**
 * Saves `content` as a file.
 * @param {Blob} content
 * @param {string} filename
 */
export function download(content, filename) {
  const href = URL.createObjectURL(content);
  h("a", { href, download: filename }).click();
  setTimeout(() => URL.revokeObjectURL(href), RELEASE_MS);
}
