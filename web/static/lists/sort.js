// Sorts a list by the user's choice, which is kept in the address as `?sort=name`, or `?sort=-name` for the reverse.

import { set } from "../dom.js";
import { LANGUAGE } from "../texts.js";
import { choice } from "./choice.js";

/** Compares texts alphabetically, with "pi-2" before "pi-10". */
export const { compare } = new Intl.Collator(LANGUAGE, { numeric: true });

/**
 * Connects the page's sort controls: `<select id="sort">`, and `<button data-sort="name">` in table headers. A header with
 * `data-descending` starts with the largest value, and selecting a header again reverses the order.
 * @template T
 * @param {Record<string, (a: T, b: T) => number>} orders Ascending comparisons. The first is the default, and breaks ties.
 * @param {() => void} changed
 * @returns {(items: T[]) => T[]} Returns a sorted copy.
 */
export function sorter(orders, changed) {
  const keys = Object.keys(orders);
  const chosen = choice("sort", keys.flatMap((key) => [key, `-${key}`]), { remember: true });
  const menu = /** @type {HTMLSelectElement | null} */ (document.querySelector("select#sort"));
  const headers = [.../** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("button[data-sort]"))];

  function current() {
    const value = chosen.get() ?? keys[0];
    return { value, key: value.replace(/^-/, ""), sign: value.startsWith("-") ? -1 : 1 };
  }

  function showChoice() {
    const { value, key, sign } = current();
    if (menu) menu.value = value;
    for (const header of headers) {
      set(header.closest("th"), "aria-sort", header.dataset.sort === key && (sign < 0 ? "descending" : "ascending"));
    }
  }

  /** @param {string} value */
  function choose(value) {
    chosen.set(value);
    showChoice();
    changed();
  }

  menu?.addEventListener("change", () => choose(menu.value));
  for (const header of headers) {
    header.addEventListener("click", () => {
      const { key, sign } = current();
      const isDescending = header.dataset.sort === key ? sign > 0 : "descending" in header.dataset;
      choose(`${isDescending ? "-" : ""}${header.dataset.sort}`);
    });
  }
  showChoice();

  return (items) => {
    const { key, sign } = current();
    return [...items].sort((a, b) => sign * orders[key](a, b) || orders[keys[0]](a, b));
  };
}
