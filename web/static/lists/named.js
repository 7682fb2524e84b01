// The users and namespaces on the Users page, which share one search field and keep to the current class.

import { list } from "../dom.js";
import { nameWithClass } from "../lessons/pupils.js";
import { classScope } from "../lessons/scope.js";
import { search } from "../search.js";
import { compare } from "./sort.js";

/** @type {(() => void)[]} */
const lists = [];
const showAll = () => lists.forEach((show) => show());
const matches = search(showAll);
const inScope = classScope(/** @type {Element} */ (document.querySelector("label.search")), showAll);

/**
 * Returns a pupil's name and class, or else the username or namespace itself.
 * @param {string} name
 */
export const titleOf = (name) => nameWithClass(name) ?? name;

/** The user's own entry comes first, and pupils come last. */
const rank = (/** @type {string} */ name) => (name === document.body.dataset.home ? 0 : nameWithClass(name) ? 2 : 1);

/**
 * Like `list`, but shows only the items whose title, name or role matches the search.
 * @template {{ name: string, role?: string, pupil?: object }} T
 * @param {HTMLElement} parent
 * @param {(item: T) => { element: HTMLElement, update: (item: T) => void }} make
 */
export function namedList(parent, make) {
  const showRows = list(parent, (/** @type {T} */ { name }) => name, make);
  /** @type {T[]} */
  let all = [];
  const show = () => showRows(all
    .filter(({ name, role, pupil }) => inScope(name, pupil) && matches(titleOf(name), name, role ?? ""))
    .sort((a, b) => rank(a.name) - rank(b.name) || compare(titleOf(a.name), titleOf(b.name))));
  lists.push(show);
  return (/** @type {T[]} */ items) => {
    all = items;
    show();
  };
}
