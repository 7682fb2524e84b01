// Types and helpers that the parts of the pupils' home page share.

import { HOME, get } from "../api.js";
import { pageOf } from "../format.js";

/** @typedef {{ name: string, namespace: string, image: string, placements?: { node: string, phase: string }[] }} Program */
/**
 * @typedef {object} Task
 * @property {string} name
 * @property {string} title
 * @property {number} checks
 * @property {"missing" | "untouched" | "started" | "unrelated"} copy
 * @property {import("../lessons/progress.js").Result} [progress]
 */

/** The pupil's namespace. */
export const namespace = HOME ?? "";

/** @returns {Promise<Task[]>} */
export const fetchTasks = () => get(`/api/v1/namespaces/${namespace}/tasks`);

/** @param {string} name */
export const editorOf = (name) => `${pageOf({ namespace, name })}/code`;
