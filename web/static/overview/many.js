// Search, sorting and the compact view, for a bramble with more Pis than fit on a screen.

import { $, say, set, useStyles } from "../dom.js";
import { choice } from "../lists/choice.js";
import { compare, sorter } from "../lists/sort.js";
import { steady } from "../lists/steady.js";
import { search } from "../search.js";
import { t } from "../texts.js";

useStyles("overview/many.css");

/**
 * @typedef {object} Pi
 * @property {string} id
 * @property {string} name
 * @property {string} board
 * @property {string} address
 * @property {string} phase
 * @property {string[]} warnings
 * @property {number} cores
 * @property {number | null} load
 * @property {number} memory_bytes
 * @property {number} [memory_available_bytes]
 * @property {number} [temperature_c]
 * @property {number} replicas
 */
/** @typedef {{ node: Pi, words: string[] }} Entry `words` are further texts to search. */

/** With more Pis than this, the compact view is the default. */
const COMPACT_ABOVE = 8;

/** @type {(measure: (pi: Pi) => number) => (a: Entry, b: Entry) => number} */
const by = (measure) => (a, b) => measure(a.node) - measure(b.node);
/** @type {(a: Entry, b: Entry) => number} */
const byName = (a, b) => compare(a.node.name, b.node.name);
const byTrouble = by((pi) => (pi.phase === "down" ? -Infinity : -pi.warnings.length - Number(pi.phase !== "up")));

/**
 * Shows the controls, and returns a function that selects and orders the Pis to show.
 * @param {() => void} changed
 * @returns {(entries: Entry[]) => Entry[]}
 */
export function manyPis(changed) {
  const stack = /** @type {HTMLElement} */ ($("stack"));
  const compact = /** @type {HTMLInputElement} */ ($("compact"));
  const order = steady(stack, (/** @type {Entry} */ entry) => entry.node.id, changed);
  const view = choice("view", ["compact", "full"], { remember: true });
  const rearrange = () => {
    order.reset();
    changed();
  };
  const matches = search(rearrange);
  const sorted = sorter({
    attention: (a, b) => byTrouble(a, b) || byName(a, b),
    name: byName,
    load: by((pi) => (pi.load ?? 0) / pi.cores),
    memory: by((pi) => 1 - (pi.memory_available_bytes ?? pi.memory_bytes) / pi.memory_bytes),
    heat: by((pi) => pi.temperature_c ?? 0),
    replicas: by((pi) => pi.replicas),
  }, rearrange);
  compact.addEventListener("change", () => {
    view.set(compact.checked ? "compact" : "full");
    changed();
  });
  set($("pi-tools"), "hidden", false);

  return (entries) => {
    compact.checked = view.get() ? view.get() === "compact" : entries.length > COMPACT_ABOVE;
    stack.classList.toggle("compact", compact.checked);
    const found = entries.filter(({ node, words }) => matches(node.name, node.board, node.address, ...node.warnings, ...words));
    say($("found"), found.length < entries.length ? t("overview.found", { found: found.length, all: entries.length }) : "");
    return order.arrange(sorted(found));
  };
}
