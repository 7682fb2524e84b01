// The teacher's list of tasks: the built-in course and their own, to hand out, edit, export and withdraw.

import { Refusal, get, json, send } from "../api.js";
import { h, list, notify, say, set, useStyles } from "../dom.js";
import { download } from "../download.js";
import { DEFAULT_NAMESPACE } from "../format.js";
import { refreshClasses } from "../lessons/classes.js";
import { t } from "../texts.js";
import { importer } from "./import.js";

/** @typedef {import("../lessons/classes.js").Lesson} Lesson */
/** @typedef {{ function: string, title: string, checks: number, problem?: string }} Task */
/** @typedef {{ name: string, title: string, files: object, annotations: object, envVars: object }} Entry */
/**
 * A task, or an entry of the course that has not become one yet. `id` is `name.namespace`.
 * @typedef {{ id: string, task?: Task, entry?: Entry, lesson?: Lesson }} Item
 */
/**
 * @typedef {{ copied: number, kept: string[], unrelated?: string[], refused?: Record<string, string>,
 *   refused_i18n?: Record<string, { id: string }> }} Report
 */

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
 * Returns a sentence for each group of pupils who did not get the starter code.
 * @param {Report} report
 */
function exceptions({ kept, unrelated = [], refused = {} }) {
  const names = (/** @type {string[]} */ all) => ({ count: all.length, names: all.join(", ") });
  const pupilsWith = (/** @type {string} */ reason) => Object.keys(refused).filter((name) => refused[name] === reason);
  return [
    ...(kept.length ? [t("task_list.kept", names(kept))] : []),
    ...(unrelated.length ? [t("task_list.unrelated", names(unrelated))] : []),
    ...[...new Set(Object.values(refused))].map((reason) => t("task_list.refused", { ...names(pupilsWith(reason)), reason })),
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

  const handOut = (/** @type {boolean} */ raise) => act(async () => {
    const path = `/api/v1/lessons/${item.lesson?.code}/copy`;
    await deploy(item);
    /** @type {Report} */
    const report = await json(await send("POST", path, { function: item.id, raise_quota: raise }));
    const summary = report.copied ? t("task_list.copied", { count: report.copied }) : t("task_list.for_later");
    outcome.replaceChildren(...[summary, ...exceptions(report)].map((text) => h("p", null, text)));
    if (Object.values(report.refused_i18n ?? {}).some(({ id }) => id === "tasks.quota-reached")) {
      outcome.append(h("button", { type: "button", onclick: () => handOut(true) }, t("task_list.raise_quota")));
    }
    if (raise) give.focus();
  });
  const give = h("button", { type: "button", class: "give", onclick: () => handOut(false) });
  const withdraw = h("button", { type: "button", class: "quiet", onclick: () => act(async () => {
    await send("DELETE", `/api/v1/lessons/${item.lesson?.code}/tasks/${item.id}`);
    outcome.replaceChildren(h("p", null, t("task_list.withdrawn")));
    give.focus();
  }) }, t("task_list.withdraw"));

  /** Deploys an entry of the course before a click on it takes effect. @type {(event: Event) => void} */
  const deployFirst = (event) => {
    if (item.task) return;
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
    set(buttons, "aria-label", say(title, (task ?? entry)?.title).textContent);
    say(facts, task && !task.problem ? `${shown} · ${t("task_list.checks", { count: task.checks })}` : shown);
    say(problem, task?.problem && t("task_list.problem", { problem: task.problem }));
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
 */
export function taskList(element, currentLesson) {
  /** @type {Entry[] | undefined} */
  let course;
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
      const [tasks, entries] = await Promise.all([get("/api/v1/tasks"), course ?? get("/ui/course.json")]);
      course = entries;
      const lesson = currentLesson();
      const ids = entries.map(({ name }) => `${name}.${DEFAULT_NAMESPACE}`);
      showCourse(entries.map((entry, at) => ({ id: ids[at], entry, task: tasks.find((task) => task.function === ids[at]), lesson })));
      showOwn(tasks.filter((task) => !ids.includes(task.function)).map((task) => ({ id: task.function, task, lesson })));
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
    h("section", null, h("h3", null, t("task_list.own")), none, own, importer(refresh)),
  );
  refresh();
  return { refresh };
}
