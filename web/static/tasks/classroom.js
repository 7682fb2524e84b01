// Extends the editor for a function that belongs to a pupil.

import { HOME, may } from "../api.js";
import { on } from "../live.js";
import { t } from "../texts.js";
import { checkButtons } from "./check.js";
import { part, shortName } from "./page.js";
import { taskPane } from "./pane.js";
import { ownPrograms } from "./programs.js";

/** @typedef {import("../lessons/classes.js").Lesson} Lesson */

/** @param {import("./page.js").Page} page */
export function classroom(page) {
  const { fn } = page;
  const isOwn = fn.namespace === HOME;
  const pane = taskPane(fn, (task) => { check.hidden = task.checks === 0 || !may("change_functions"); });
  const check = checkButtons(page, pane)("check", t("task.check"), "pupil");
  check.hidden = true;
  part("#send").before(check);
  const showPrograms = isOwn ? ownPrograms(page) : undefined;
  const helping = may("teach") ? import("./helping.js").then((module) => module.helping(page)) : undefined;
  /** @type {Lesson | undefined} */
  let lesson;

  function showTask() {
    const isTask = lesson?.tasks?.map(shortName).includes(fn.name) ?? false;
    if (isTask !== pane.element.hidden) return;
    check.hidden = true;
    pane.show(isTask);
  }

  on("lessons", (/** @type {Lesson[]} */ lessons) => {
    const before = lesson;
    lesson = lessons.find(({ pupils }) => Object.hasOwn(pupils, fn.namespace));
    showTask();
    if (!lesson) return;
    const current = lesson;
    // A page that was opened during a pause is read-only.
    if (isOwn && before?.paused && !current.paused && !may("change_functions")) location.reload();
    page.obstacle = current.closed ? t("classroom.closed", { title: current.title }) : "";
    showPrograms?.(current.tasks?.map(shortName) ?? []);
    helping?.then((showOwner) => showOwner(current));
  });
  part("#code").addEventListener("saved", showTask);
}
