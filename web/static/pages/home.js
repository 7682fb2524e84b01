// The pupils' home page: their tasks, their own programs, and the Pis that run them.

import "../shell.js";
import { Refusal, get } from "../api.js";
import { say } from "../dom.js";
import { fetchTasks, namespace } from "../home/page.js";
import { showPis } from "../home/pis.js";
import { showPrograms } from "../home/programs.js";
import { showTasks } from "../home/tasks.js";
import { unsaved } from "../kept.js";
import { part } from "../lessons/parts.js";
import { on } from "../live.js";
import { t } from "../texts.js";

/** @import { Program, Task } from "../home/page.js" */

/** No event reports new scores, titles or drafts, so they are fetched at this interval. */
const REFRESH_MS = 10_000;

/** @type {import("../home/pis.js").Pi[]} */
let pis = [];
/** @type {Program[] | undefined} */
let programs;
/** The names of the class's tasks, according to the latest event. @type {string[]} */
let handedOut = [];
/** @type {Task[] | undefined} */
let tasks;
/** @type {string[]} */
let drafted = [];
/** The programs that existed when the tasks were fetched. A newer one may turn out to be a task. @type {string[]} */
let known = [];
let [timer, requests] = [0, 0];

const names = () => programs?.map(({ name }) => name) ?? [];

function show() {
  const titles = new Map(tasks?.filter(({ copy }) => copy !== "unrelated").map(({ name, title }) => [name, title]));
  const shown = programs?.filter(({ name }) => known.includes(name)) ?? [];
  part("my-programs").classList.toggle("unsorted", !tasks);
  if (tasks) showTasks(tasks, drafted);
  if (shown.length || programs?.length === 0) showPrograms(shown.filter(({ name }) => !titles.has(name)), drafted);
  showPis(pis, shown.map((program) => ({ ...program, title: titles.get(program.name) ?? program.name })));
}

/** Returns the names of the programs that have a draft, on the bramble or in this browser. */
async function findDrafts() {
  /** @type {{ function: string }[]} */
  const stored = await get(`/api/v1/drafts/${namespace}`).catch(() => []);
  return [...stored.map((draft) => draft.function), ...unsaved().map((/** @type {string} */ about) => about.replace(`${namespace}/`, ""))];
}

async function refresh() {
  clearTimeout(timer);
  if (document.hidden || !programs) return;
  const [request, existing] = [++requests, names()];
  timer = setTimeout(refresh, REFRESH_MS);
  try {
    const fetched = await Promise.all([fetchTasks(), findDrafts()]);
    if (request !== requests) return;
    [tasks, drafted] = fetched;
    say(part("home-problem"), "");
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    if (request !== requests) return;
    // Until the tasks are known, they are listed as programs, so that they can be opened but not deleted.
    if (!tasks) say(part("home-problem"), t("home.tasks_failed"));
  }
  known = existing;
  show();
}

on("nodes", (/** @type {typeof pis} */ nodes) => {
  pis = nodes;
  show();
});
on("functions", (/** @type {Program[]} */ functions) => {
  const before = programs && String(names());
  programs = functions.filter((one) => one.namespace === namespace);
  if (before !== String(names())) refresh();
  show();
});
on("lessons", (/** @type {{ pupils: object, tasks?: string[] }[]} */ lessons) => {
  const before = String(handedOut);
  handedOut = lessons.find(({ pupils }) => Object.hasOwn(pupils, namespace))?.tasks ?? [];
  if (tasks && before !== String(handedOut)) refresh();
});
document.addEventListener("visibilitychange", refresh);
