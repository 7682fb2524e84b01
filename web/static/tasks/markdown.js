// Shows a task's instructions, which the server has turned from Markdown into a tree of plain elements.

import { h } from "../dom.js";

/** @typedef {string | { tag: string, href?: string, start?: number, children: Markup[] }} Markup */

/**
 * Returns the nodes for `parts`. Links open in a new tab, so that the editor stays open.
 * @param {Markup[]} parts
 * @returns {(Node | string)[]}
 */
export const markdown = (parts) => parts.map((part) => {
  if (typeof part === "string") return part;
  const { tag, href, start, children } = part;
  return h(tag, href ? { href, target: "_blank", rel: "noreferrer" } : { start }, ...markdown(children));
});
