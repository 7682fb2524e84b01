// Pupils' names as they typed them, for pages that otherwise know only usernames and namespaces.

import { on } from "../live.js";

/** @typedef {{ name: string, colour: number }} Pupil */
/** @typedef {{ title: string, pupils: Record<string, Pupil> }} Lesson */

/** @type {Map<string, string>} */
let names = new Map();

on("lessons", (/** @type {Lesson[]} */ lessons) => {
  const all = lessons.flatMap(({ title, pupils }) => Object.entries(pupils).map(([namespace, { name }]) => ({ namespace, name, title })));
  /** @type {Map<string, number>} */
  const uses = new Map();
  for (const { name } of all) uses.set(name, (uses.get(name) ?? 0) + 1);
  names = new Map(all.map(({ namespace, name, title }) => [namespace, uses.get(name) === 1 ? name : `${name} (${title})`]));
});

/**
 * Returns the name of the pupil with this username or namespace, if there is one. Namesakes in different lessons get
 * their lesson's title as well.
 * @param {string} namespace
 */
export const pupilName = (namespace) => names.get(namespace);

/**
 * Calls `changed` when the names may have changed.
 * @param {() => void} changed
 */
export const onPupils = (changed) => on("lessons", changed);
