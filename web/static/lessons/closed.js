// The functions of closed classes, which the live list leaves out.

import { get, may } from "../api.js";
import { shownClass } from "./classes.js";

/** @typedef {import("./classes.js").Lesson} Lesson */
/** @typedef {import("./progress.js").Summary} Summary */

/** By class code. @type {Map<string, { lesson: Lesson, functions?: Summary[] }>} */
const known = new Map();

/**
 * Returns the functions of a class that the live list lacks, or undefined until they have been fetched.
 * @param {Lesson} lesson
 * @param {() => void} arrived Called when they have been fetched.
 */
export function closedFunctions(lesson, arrived) {
  if (!lesson.closed || !may("teach")) {
    known.delete(lesson.code);
    return [];
  }
  const entry = known.get(lesson.code);
  // Only the current class can have been changed from this page.
  if (!entry || (entry.lesson !== lesson && lesson === shownClass())) {
    const next = { lesson, functions: entry?.functions };
    known.set(lesson.code, next);
    get(`/api/v1/functions?lesson=${lesson.code}`).then((functions) => {
      next.functions = functions;
      arrived();
    });
  }
  return entry?.functions;
}
