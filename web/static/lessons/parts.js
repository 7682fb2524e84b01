// Small helpers that the modules of the Classes page, the report and the pupils' home page share.

import { get, send } from "../api.js";
import { $, h } from "../dom.js";
import { download } from "../download.js";
import { sure } from "../sure.js";
import { refreshClasses, shownClass } from "./classes.js";

/** @typedef {import("./classes.js").Lesson} Lesson */

/** Images of functions with source code. */
export const RUNTIMES = ["bramble/python", "bramble/javascript", "bramble/shell"];

/** Returns an element that the template is known to contain. */
export const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ ($(id));

/** Returns the API path of the current class, followed by `rest`. */
export const classPath = (rest = "") => `/api/v1/lessons/${shownClass()?.code}${rest}`;

/**
 * Changes the current class, waits until the page shows the result, and returns the response.
 * @param {string} method
 * @param {string} rest The path below the class.
 * @param {object} [body]
 */
export async function changeClass(method, rest, body) {
  const response = await send(method, classPath(rest), body);
  await refreshClasses();
  return response;
}

/**
 * Creates a button that asks `question` before it acts. Create a new one whenever its subject changes, so that a first
 * press never counts for something else.
 * @param {{ id: string, label: string, question: string }} words
 * @param {() => void} act
 */
export function riskyButton({ id, label, question }, act) {
  const button = h("button", { type: "button", id, class: "risky" }, label);
  sure(button, question, act);
  return button;
}

/**
 * Makes the link `#export` download a class's work, in a file named after the class.
 * @param {Lesson} lesson
 */
export function offerDownload({ code, title }) {
  const link = /** @type {HTMLAnchorElement} */ (part("export"));
  link.href = `/api/v1/lessons/${code}/export?format=zip`;
  link.download = `${title}.zip`;
  link.onclick = download;
}

/**
 * Fetches the state of each pupil's copy of each task, by namespace.
 * @param {Lesson} lesson
 * @returns {Promise<Record<string, { name: string, copy: string, progress?: import("./progress.js").Result }[]>>}
 */
export const copiesOf = ({ code }) => get(`/api/v1/lessons/${code}/tasks`);

/**
 * Calls `work` for every item, with at most `limit` calls running at once.
 * @template T
 * @param {number} limit
 * @param {T[]} items
 * @param {(item: T) => Promise<void>} work
 */
export async function inParallel(limit, items, work) {
  const queue = items.values();
  await Promise.all(Array.from({ length: limit }, async () => {
    for (const item of queue) await work(item);
  }));
}
