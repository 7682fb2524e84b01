// How a function from the store is presented wherever it appears: by its icon and its description.

import { h } from "./dom.js";
import { imageOf, store } from "./api.js";
import { mark } from "./dots.js";
import { demoOf } from "./store/demos.js";

/** The store's entry for a function, if it has one. Without a store, all else works. */
export const entryOf = (fn) => store().then((entries) => entries.find((entry) => imageOf(entry) === fn.image) ?? demoOf(fn)).catch(() => undefined);

/** The icon of an entry of the store, from the address at which this browser reaches the bramble. */
export const icon = (entry, size) => h("img", { src: new URL(entry.icon, location.href).pathname, alt: "", width: size, height: size, loading: "lazy" });

/** Makes the dot `element` the mark of `fn`: its icon, or else its two letters. Answers it. */
export function emblem(element, fn) {
  entryOf(fn).then((entry) => entry && element.replaceChildren(icon(entry, 42)));
  return mark(element, fn);
}
