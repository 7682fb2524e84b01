// The classes that the user can see, kept up to date, and which of them the page keeps to.

import { Refusal, get, may } from "../api.js";
import { on } from "../live.js";
import { CLASS_CHANGED, currentClass, setCurrentClass } from "./current.js";

/** @typedef {{ name: string, colour: number }} Pupil */
/**
 * @typedef {{ code: string, title: string, paused: boolean, closed?: boolean, private?: boolean, joining_closed?: boolean,
 *   tasks?: string[], tasks_version?: number, pupils: Record<string, Pupil> }} Lesson
 */

const RETRY_MS = 2000;

/** Newest first, and null until they are known. @type {Lesson[] | null} */
let classes = null;
/** @type {Map<string, Lesson>} */
let byNamespace = new Map();
/** @type {(() => void)[]} */
const listeners = [];

const announce = () => listeners.forEach((listener) => listener());

export const allClasses = () => classes;

/**
 * Returns the class of the pupil with this username or namespace.
 * @param {string} namespace
 */
export const classOf = (namespace) => byNamespace.get(namespace);

/** Returns a pupil's own class, or the teacher's current one, which defaults to the newest that is open. */
export function shownClass() {
  if (!may("teach")) return classOf(document.body.dataset.home ?? "");
  return classes?.find(({ code }) => code === currentClass()) ?? classes?.find(({ closed }) => !closed) ?? classes?.[0];
}

/**
 * Calls `changed` whenever the classes or the current class change, and at once if they are already known.
 * @param {() => void} changed
 */
export function onClasses(changed) {
  listeners.push(changed);
  if (classes) changed();
}

/** @param {Lesson[]} all */
function adopt(all) {
  const isFirst = !classes;
  classes = all;
  byNamespace = new Map(all.flatMap((lesson) => Object.keys(lesson.pupils).map((namespace) => [namespace, lesson])));
  // Remembering the default stops a colleague's new class from taking its place.
  const code = shownClass()?.code ?? null;
  if (may("teach") && (isFirst || code !== currentClass())) setCurrentClass(code);
  announce();
}

let [requested, adopted] = [0, 0];

/** Fetches the classes for a teacher. The live event lacks their codes. */
export async function refreshClasses() {
  const turn = ++requested;
  try {
    const all = await get("/api/v1/lessons");
    if (turn < adopted) return;
    adopted = turn;
    adopt(all);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    if (turn === requested) setTimeout(refreshClasses, RETRY_MS);
  }
}

addEventListener(CLASS_CHANGED, announce);
on("lessons", may("teach") ? refreshClasses : adopt);
