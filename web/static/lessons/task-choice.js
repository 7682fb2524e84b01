// A menu of the tasks that a class has been given.

import { get } from "../api.js";
import { h, say } from "../dom.js";

/** The tasks' titles, by `name.namespace`. @type {Map<string, string>} */
const titles = new Map();

const shortName = (/** @type {string} */ task) => task.split(".")[0];

/**
 * Returns the title of a class's task, or undefined if it has no task with this short name.
 * @param {import("./classes.js").Lesson} lesson
 * @param {string} name
 */
export const taskTitle = ({ tasks = [] }, name) => titles.get(tasks.find((task) => shortName(task) === name) ?? "");

/**
 * Fills `select` after any option without a value, and returns the tasks' short names, oldest first.
 * @param {HTMLSelectElement} select
 * @param {import("./classes.js").Lesson} lesson
 * @param {() => void} titlesArrived
 */
export function offerTasks(select, { tasks = [] }, titlesArrived) {
  const unknown = tasks.filter((task) => !titles.has(task));
  for (const task of unknown) titles.set(task, shortName(task));
  if (unknown.length) {
    get("/api/v1/tasks").then((/** @type {{ function: string, title: string }[]} */ all) => {
      for (const { function: task, title } of all) titles.set(task, title);
      titlesArrived();
    });
  }
  const names = tasks.map(shortName);
  const options = () => [...select.options].filter(({ value }) => value);
  if (String(options().map(({ value }) => value)) !== String(names)) {
    for (const option of options()) option.remove();
    select.append(...names.map((value) => h("option", { value })));
  }
  options().forEach((option, at) => say(option, titles.get(tasks[at])));
  return names;
}
