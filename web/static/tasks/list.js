// The one place where things are handed out: the built-in course, and the teacher's own tasks and programs.

import { Refusal, asSentence, get, json, send } from "../api.js";
import { h, list, notify, say, sayWithCode, set, useStyles } from "../dom.js";
import { download } from "../download.js";
import { DEFAULT_NAMESPACE } from "../format.js";
import { refreshClasses } from "../lessons/classes.js";
import { rememberTasks } from "../lessons/task-choice.js";
import { compare } from "../lists/sort.js";
import { t } from "../texts.js";
import { importer } from "./import.js";

/** @typedef {import("../lessons/classes.js").Lesson} Lesson */
/** @typedef {{ function: string, title: string, checks: number, problem?: string, warnings?: string[] }} Task */
/** @typedef {{ name: string, title: string, files: object, annotations: object, envVars: object, translations?: string[] }} Entry */
/**
 * A task, an entry of the course that has not become one yet, or a program, which has neither. `id` is `name.namespace`.
 * @typedef {{ id: string, task?: Task, entry?: Entry, lesson?: Lesson }} Item
 */
/** @typedef {{ copied: number, kept: string[], renamed?: Record<string, string>, refused?: Record<string, string> }} Report */

/**
 * Deploys an entry of the course, unless that has been done before.
 * @param {Item} item
 */
async function deploy({ task, entry }) {
  if (task || !entry) return;
  const { name, files, annotations, envVars } = entry;
  try {
    await send("POST", "/system/functions", { service: name, annotations, envVars, source: { runtime: "python", files } });
  } catch (error) {
    throw error instanceof Refusal && error.status === 409 ? new Refusal(409, t("task_list.name_in_use", { name })) : error;
  }
}

/**
 * Explains who did not get the starter code, and whose program was renamed. The names are folded away, because the screen may be mirrored.
 * @param {Report} report
 */
function exceptions({ kept, renamed = {}, refused = {} }) {
  const names = (/** @type {string[]} */ all) => ({ count: all.length, names: all.join(", ") });
  const pupilsWith = (/** @type {string} */ reason) => Object.keys(refused).filter((name) => refused[name] === reason);
  const folded = (/** @type {string} */ title, /** @type {string[]} */ texts) => h("details", null, h("summary", null, title), texts.map((text) => h("p", null, text)));
  const reasons = [...new Set(Object.values(refused))].map((reason) => t("task_list.refused", { ...names(pupilsWith(reason)), reason }));
  const newNames = Object.entries(renamed).map(([pupil, name]) => `${pupil}: ${name}`);
  return [
    ...(newNames.length ? [folded(t("task_list.renamed", { count: newNames.length }), [newNames.join(", ")])] : []),
    ...(kept.length ? [folded(t("task_list.kept", { count: kept.length }), [kept.join(", ")])] : []),
    ...(reasons.length ? [folded(t("task_list.missed", { count: Object.keys(refused).length }), reasons)] : []),
  ];
}

/**
 * Creates the row for one item. The outcome of a button appears in its row, below the buttons.
 * @param {Item} item
 * @param {() => Promise<void>} refresh
 */
function row(item, refresh) {
  const [name, namespace] = item.id.split(".");
  const editor = `/ui/functions/${namespace}/${name}/code`;
  const [title, facts, problem] = [h("b", { dir: "auto" }), h("span", { class: "hint" }), h("p", { class: "problem" })];
  const given = h("span", { class: "status good" }, t("task_list.handed_out"));
  const outcome = h("div", { class: "outcome", role: "status" });
  let isBusy = false;

  /** @param {() => Promise<unknown>} work */
  async function act(work) {
    if (isBusy) return;
    isBusy = true;
    outcome.replaceChildren();
    try {
      await work().finally(() => Promise.all([refreshClasses(), refresh()]));
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      outcome.replaceChildren(h("p", { class: "problem" }, error.message));
    } finally {
      isBusy = false;
    }
  }

  const isProgram = () => !item.task && !item.entry;

  /** Hands the task out unless its trial finds a problem, in which case the teacher decides. */
  async function tryAndHandOut() {
    if (!item.task?.checks) return handOut();
    const code = item.lesson?.code;
    outcome.replaceChildren(h("p", null, h("span", { class: "status busy" }, t("task_list.trying"))));
    /** @type {{ warnings?: string[] }} */
    const { warnings } = await send("POST", `/api/v1/tasks/${namespace}/${name}/trial`).then(json, (error) => ({ warnings: [error.message] }));
    // The teacher may have selected another class meanwhile.
    if (item.lesson?.code !== code) return undefined;
    if (!warnings) return handOut();
    const anyway = h("button", { type: "button", class: "anyway", onclick: () => act(handOut).then(() => give.focus()) }, t("task_list.anyway"));
    return outcome.replaceChildren(...warnings.map((warning) => h("p", { class: "problem" }, asSentence(warning))), h("p", null, anyway));
  }

  async function handOut() {
    const path = `/api/v1/lessons/${item.lesson?.code}/copy`;
    await deploy(item);
    /** @type {Report} */
    const report = await json(await send("POST", path, { function: item.id }));
    const count = report.copied;
    const forTask = count ? t("task_list.copied", { count }) : t("task_list.for_later");
    outcome.replaceChildren(h("p", null, isProgram() ? t("task_list.copied_program", { count }) : forTask), ...exceptions(report));
  }
  const give = h("button", { type: "button", class: "give", onclick: () => act(tryAndHandOut) });
  const withdraw = h("button", { type: "button", class: "quiet", onclick: () => act(async () => {
    await send("DELETE", `/api/v1/lessons/${item.lesson?.code}/tasks/${item.id}`);
    outcome.replaceChildren(h("p", null, t("task_list.withdrawn")));
    give.focus();
  }) }, t("task_list.withdraw"));

  /** Deploys an entry of the course before a click on it takes effect. @type {(event: Event) => void} */
  const deployFirst = (event) => {
    if (item.task || isProgram()) return;
    const link = /** @type {HTMLElement} */ (event.currentTarget);
    event.preventDefault();
    event.stopImmediatePropagation();
    act(() => deploy(item)).then(() => item.task && link.click());
  };
  const edit = h("a", { class: "button quiet", href: editor, onclick: deployFirst }, t("task_list.edit"));
  const address = `/api/v1/tasks/${namespace}/${name}/export`;
  // A button, because an undeployed entry has no archive to link to.
  const save = h("button", { type: "button", class: "quiet", onclick: deployFirst }, t("task_list.export"));
  save.addEventListener("click", () => h("a", { href: address, download: `${name}.zip`, onclick: download }).click());

  const buttons = h("div", { class: "buttons", role: "group" }, give, edit, save, withdraw);
  const element = h("li", { "data-task": name }, h("div", { class: "about" }, h("p", null, title, " ", given), facts), buttons, problem, outcome);

  /** @param {Item} next */
  function update(next) {
    if (next.lesson?.code !== item.lesson?.code) outcome.replaceChildren();
    item = next;
    const { task, entry, lesson } = item;
    const isGiven = lesson?.tasks?.includes(item.id) ?? false;
    const shown = namespace === DEFAULT_NAMESPACE ? name : item.id;
    set(buttons, "aria-label", say(title, (task ?? entry)?.title ?? shown).textContent);
    // The name tells apart a teacher's tasks that have the same title.
    const checks = task && !task.problem && t("task_list.checks", { count: task.checks });
    say(facts, isProgram() ? t("task_list.program") : [!entry && shown, checks].filter(Boolean).join(" · "));
    set(save, "hidden", isProgram());
    const warnings = task?.warnings?.map((warning) => t("task_list.warning", { warning })).join(" ") ?? "";
    sayWithCode(problem, task?.problem ? t("task_list.problem", { problem: task.problem }) : warnings);
    say(give, isGiven ? t("task_list.hand_out_again") : t("task_list.hand_out"));
    set(give, "disabled", Boolean(task?.problem) || !lesson);
    for (const part of [given, withdraw]) set(part, "hidden", !isGiven);
  }
  return { element, update };
}

/**
 * Fills `element` with the list. Call `refresh` when the class or its tasks have changed.
 * @param {HTMLElement} element
 * @param {() => Lesson | undefined} currentLesson
 * @param {() => string[]} originals Returns the ids of the functions that can be handed out.
 */
export function taskList(element, currentLesson, originals) {
  let loading = Promise.resolve();
  const [own, builtIn] = [h("ul"), h("ol")];
  const [showOwn, showCourse] = [own, builtIn].map((parent) =>
    list(parent, (/** @type {Item} */ { id }) => id, (/** @type {Item} */ item) => row(item, refresh)));
  const none = h("p", { class: "faint", hidden: true }, t("task_list.none"));

  /** Loads in turn, so that an older response never replaces a newer one. */
  function refresh() {
    loading = loading.then(load, load);
    return loading;
  }

  async function load() {
    try {
      /** @type {[Task[], Entry[]]} */
      const [tasks, entries] = await Promise.all([get("/api/v1/tasks"), get("/ui/course.json")]);
      rememberTasks(tasks);
      const lesson = currentLesson();
      const versions = entries.map(({ name, translations = [] }) => [name, ...translations].map((one) => `${one}.${DEFAULT_NAMESPACE}`));
      // A class keeps the language in which it got a task, whatever the language of this browser.
      const ids = versions.map((all) => all.find((id) => lesson?.tasks?.includes(id)) ?? all[0]);
      showCourse(entries.map((entry, at) => ({ id: ids[at], entry, task: tasks.find((task) => task.function === ids[at]), lesson })));
      const isOwn = (/** @type {string} */ id) => !ids.includes(id) && (!versions.flat().includes(id) || lesson?.tasks?.includes(id));
      const ownTasks = tasks.filter((task) => isOwn(task.function)).sort((a, b) => compare(a.title, b.title));
      const programs = originals().filter((id) => !tasks.some((task) => task.function === id));
      showOwn([...ownTasks.map((task) => ({ id: task.function, task, lesson })), ...programs.map((id) => ({ id, lesson }))]);
      set(none, "hidden", own.children.length > 0);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      notify(error.message, "bad");
    }
  }

  useStyles("tasks/list.css");
  element.classList.add("task-list");
  element.replaceChildren(
    h("section", null, h("h3", null, t("task_list.course")), builtIn),
    h("section", null, h("h3", null, t("task_list.own")), none, importer(refresh), own),
  );
  refresh();
  return { refresh };
}
