// Runs a task's checks on every pupil's saved code, for example after the checks have changed.

import { Refusal, send } from "../api.js";
import { say, set } from "../dom.js";
import { t } from "../texts.js";
import { copiesOf, inParallel, part } from "./parts.js";
import { taskOf } from "./task-choice.js";

/** @typedef {import("./classes.js").Lesson} Lesson */

/** How many pupils are checked at once. The Pis must keep room for the class's own runs. */
const AT_ONCE = 2;

const [button, status] = [part("check-everyone"), part("check-status")];

/** The class and task that the button is for. @type {{ lesson: Lesson, name: string }} */
let offered;
let isBusy = false;

/**
 * @param {Lesson} lesson
 * @param {string} name The short name of the selected task.
 */
export function offerCheck(lesson, name) {
  if (offered?.lesson.code !== lesson.code || (!isBusy && offered.name !== name)) say(status, "");
  offered = { lesson, name };
  button.hidden = !taskOf(lesson, name)?.checks;
}

/**
 * @param {typeof offered} task
 * @param {(text: string) => void} report
 */
async function checkEveryone({ lesson, name }, report) {
  const copies = await copiesOf(lesson);
  // Checking untouched starter code would give a score to a pupil who was absent.
  const pupils = Object.keys(lesson.pupils).filter((namespace) =>
    copies[namespace]?.some((task) => task.name === name && (task.copy === "started" || task.progress?.checks)));
  /** The names of the pupils who could not be checked, by reason. @type {Map<string, string[]>} */
  const failures = new Map();
  const counts = { title: taskOf(lesson, name)?.title, done: 0, count: pupils.length };
  await inParallel(AT_ONCE, pupils, async (namespace) => {
    report(t("lessons.checking", counts));
    try {
      await send("POST", `/api/v1/functions/${namespace}/${name}/check`);
      counts.done += 1;
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      failures.set(error.message, [...failures.get(error.message) ?? [], lesson.pupils[namespace].name]);
    }
  });
  const reasons = [...failures].map(([reason, names]) => t("lessons.not_checked", { names: names.join(", "), reason }));
  report([pupils.length ? t("lessons.checked", counts) : t("lessons.nothing_to_check"), ...reasons].join(" "));
}

button.addEventListener("click", async () => {
  if (isBusy) return;
  const { code } = offered.lesson;
  const report = (/** @type {string} */ text) => say(status, offered.lesson.code === code ? text : "");
  isBusy = true;
  set(button, "aria-busy", "true");
  try {
    await checkEveryone(offered, report);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    report(error.message);
  } finally {
    isBusy = false;
    set(button, "aria-busy", null);
  }
});
