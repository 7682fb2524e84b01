// Shows a task's instructions, which the server has turned from Markdown into a tree of plain elements.

import { h } from "../dom.js";

/** @typedef {import("./picture.js").Picture} Picture */
/** @typedef {string | { tag: string, href?: string, start?: number, picture?: Picture, children: Markup[] }} Markup */

/**
 * Returns the nodes for `parts`. Links open in a new tab, so that the editor stays open.
 * @param {Markup[]} parts
 * @param {(picture: Picture, place: HTMLElement) => unknown} show Puts a picture in the place of its description.
 * @returns {(Node | string)[]}
 */
export const markdown = (parts, show) => parts.map((part) => {
  if (typeof part === "string") return part;
  const { tag, href, start, picture, children } = part;
  const element = h(tag, href ? { href, target: "_blank", rel: "noreferrer" } : { start }, ...markdown(children, show));
  if (picture) show(picture, element);
  return element;
});
