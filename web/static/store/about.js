// Shows a function's address and, if it comes from the store, its title, description and options.

import { copyButton } from "../copy.js";
import { $, h, say, withCode } from "../dom.js";
import { entryOf } from "../emblem.js";
import { addressOf } from "./address.js";
import { showOptions } from "./options.js";

const element = (/** @type {string} */ id) => /** @type {HTMLElement} */ ($(id));

copyButton(element("about-copy"), element("about-address"));

/**
 * Fills `store/about.html`, and the options in the Run panel.
 * @param {{ name: string, namespace: string, image: string }} fn
 */
export async function showAbout(fn) {
  say(element("about-address"), addressOf(fn));
  const entry = await entryOf(fn);
  element("described").hidden = !entry;
  if (entry) element("described").replaceChildren(h("b", null, entry.title), " ", ...withCode(entry.description));
  await showOptions(entry?.name, entry?.options ?? []);
}
