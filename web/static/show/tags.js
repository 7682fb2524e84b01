// What the projector draws for a Pi's replicas: dots, or name tags while there is a class.

import { monogram } from "../format.js";

/** @typedef {{ id: string | number, function: string, phase: string, calls: number }} Replica */
/** @typedef {{ name: string, failing?: boolean, pupil?: { name: string, colour: number } }} Shown */
/** @typedef {Replica & { fn: Shown, label: string, count: number }} Tag */

/** Longer names are shortened to this many characters. */
const LONGEST = 9;
/** When a Pi has more replicas than this, each pupil gets one tag per Pi, so that names stay large enough to read. */
const CROWDED = 20;
/** The most that are drawn on one Pi. The rest are shown as a number. */
const MOST = 36;

/** @param {string} text */
const characters = (text) => (Intl.Segmenter ? Array.from(new Intl.Segmenter().segment(text), ({ segment }) => segment) : [...text]);

/** @param {string} key `name.namespace` */
const namespaceOf = (key) => key.split(".")[1];

/**
 * Shortens a name, but keeps the initial of its last word, which is often all that tells two pupils apart.
 * @param {string} name
 */
function shorten(name) {
  if (name.length <= LONGEST || characters(name).length <= LONGEST + 1) return name;
  const [first, ...others] = name.split(/[ -]/).filter(Boolean).map(characters);
  if (!first || !others.length) return `${characters(name).slice(0, LONGEST - 1).join("")}…`;
  return `${first.slice(0, LONGEST - 3).join("")}${first.length > LONGEST - 3 ? "." : ""} ${others[others.length - 1][0]}.`;
}

/**
 * Shortens a name in the middle.
 * @param {string} name
 */
function withEnding(name) {
  const all = characters(name);
  return all.length <= LONGEST + 1 ? name : [...all.slice(0, 3), "…", ...all.slice(3 - LONGEST)].join("");
}

/**
 * Returns a short label for each pupil, by namespace. Names that would be shortened to the same label keep their ending
 * instead, and namesakes are numbered.
 * @param {Record<string, Shown>} functions
 */
export function pupilLabels(functions) {
  const names = new Map(Object.entries(functions).flatMap(([key, { pupil }]) => (pupil ? [[namespaceOf(key), pupil.name]] : [])));
  const shortened = new Map([...names.values()].map((name) => [name, shorten(name)]));
  /** @type {Map<string, string>} */
  const labels = new Map();
  const taken = new Set();
  for (const [namespace, name] of [...names].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const own = shortened.get(name) ?? name;
    const short = [...shortened].some(([other, its]) => other !== name && its === own) ? withEnding(name) : own;
    let label = short;
    for (let number = 2; taken.has(label); number += 1) label = `${short} ${number}`;
    taken.add(label);
    labels.set(namespace, label);
  }
  return labels;
}

/**
 * Merges each pupil's tags into one.
 * @param {Tag[]} tags
 * @param {string} pi
 */
function onePerPupil(tags, pi) {
  /** @type {Map<Tag["id"], Tag>} */
  const merged = new Map();
  for (const tag of tags) {
    const id = tag.fn.pupil ? `${pi}/${namespaceOf(tag.function)}` : tag.id;
    const known = merged.get(id);
    merged.set(id, { ...(known ?? tag), id, calls: tag.calls + (known?.calls ?? 0), count: 1 + (known?.count ?? 0) });
  }
  return [...merged.values()];
}

/**
 * Adds to each Pi its `tags`, and the number of replicas that are `undrawn`.
 * @template {{ name: string, replicas: Replica[], more: number }} Pi
 * @param {{ pis: Pi[], functions: Record<string, Shown> }} scene
 */
export function withTags({ pis, functions }) {
  const labels = pupilLabels(functions);
  const isCrowded = pis.some((pi) => pi.replicas.length > CROWDED);
  return pis.map((pi) => {
    // A removed function's replicas stay until they have finished their calls.
    const each = pi.replicas.filter((replica) => functions[replica.function]).map((replica) => {
      const fn = functions[replica.function];
      const phase = fn.failing && replica.phase === "ready" ? "failing" : replica.phase;
      const label = labels.get(namespaceOf(replica.function)) ?? (labels.size ? fn.name : monogram(fn.name));
      return { ...replica, fn, phase, label, count: 1 };
    });
    // Pupils find their name faster in alphabetical order.
    each.sort((a, b) => (a.fn.pupil?.name ?? "").localeCompare(b.fn.pupil?.name ?? ""));
    const all = isCrowded ? onePerPupil(each, pi.name) : each;
    const kept = new Set([...all].sort((a, b) => Number(b.phase === "failing") - Number(a.phase === "failing")).slice(0, MOST));
    const tags = all.filter((tag) => kept.has(tag));
    return { ...pi, tags, undrawn: pi.more + pi.replicas.length - tags.reduce((sum, tag) => sum + tag.count, 0) };
  });
}
