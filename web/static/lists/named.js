// The users and namespaces on the Users page, which share one search field.

import { list } from "../dom.js";
import { onPupils, pupilName } from "../lessons/pupils.js";
import { search } from "../search.js";

/** @type {(() => void)[]} */
const lists = [];
const showAll = () => lists.forEach((show) => show());
const matches = search(showAll);
onPupils(showAll);

/**
 * Returns a username or namespace, preceded by its pupil's name if it has one.
 * @param {string} name
 */
export const titleOf = (name) => (pupilName(name) ? `${pupilName(name)} (${name})` : name);

/**
 * Like `list`, but shows only the items whose title or role matches the search, with the user's own first.
 * @template {{ name: string, role?: string }} T
 * @param {HTMLElement} parent
 * @param {(item: T) => { element: HTMLElement, update: (item: T) => void }} make
 */
export function namedList(parent, make) {
  const showRows = list(parent, (/** @type {T} */ { name }) => name, make);
  const isOwn = (/** @type {T} */ { name }) => Number(name === document.body.dataset.home);
  /** @type {T[]} */
  let all = [];
  const show = () => showRows(all.filter(({ name, role }) => matches(titleOf(name), role ?? "")).sort((a, b) => isOwn(b) - isOwn(a)));
  lists.push(show);
  return (/** @type {T[]} */ items) => {
    all = items;
    show();
  };
}
