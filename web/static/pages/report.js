// One printable page with a class's code and results, as they were when the page was opened.

import "../shell.js";
import { Refusal, get, may } from "../api.js";
import { h, say } from "../dom.js";
import { onClasses, refreshClasses, shownClass } from "../lessons/classes.js";
import { RUNTIMES, classPath, offerDownload, part } from "../lessons/parts.js";
import { checksOf, errorPlace, outcomeOf, workOf } from "../lessons/progress.js";
import { offerTasks, taskTitle } from "../lessons/task-choice.js";
import { choice } from "../lists/choice.js";
import { compare } from "../lists/sort.js";
import { LANGUAGE, t } from "../texts.js";

/** @typedef {import("../lessons/classes.js").Lesson} Lesson */
/** @typedef {import("../lessons/progress.js").Work & { files?: Record<string, string>, problem?: string }} Work */
/** @typedef {{ name: string, namespace: string, work: Work[] }} Pupil */

/** How many programs are fetched at once. A browser has six connections, and the event stream holds one. */
const AT_ONCE = 4;

const wanted = new URLSearchParams(location.search).get("class");
const select = /** @type {HTMLSelectElement} */ (part("shown-task"));

/** @param {Work[]} all */
async function loadFiles(all) {
  const queue = all.filter(({ image }) => RUNTIMES.includes(image));
  await Promise.all(Array.from({ length: AT_ONCE }, async () => {
    for (let fn = queue.pop(); fn; fn = queue.pop()) {
      try {
        fn.files = (await get(`/api/v1/functions/${fn.namespace}/${fn.name}/source`)).files;
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        fn.problem = t("report.not_loaded", { reason: error.message });
      }
    }
  }));
}

/**
 * @param {Lesson} lesson
 * @param {Work} fn
 */
function program(lesson, fn) {
  const title = taskTitle(lesson, fn.name);
  const place = errorPlace(fn);
  const isHandler = (/** @type {string} */ file) => file.startsWith("handler.");
  // A task's instructions are the same for everyone.
  const files = Object.entries(fn.files ?? {}).filter(([file]) => !title || file !== "README.md")
    .sort(([a], [b]) => Number(isHandler(b)) - Number(isHandler(a)));
  return [
    h("h3", null, [title ?? fn.name, checksOf(fn)].filter(Boolean).join(" · ")),
    h("p", { class: fn.stage === "failing" ? "problem" : "faint" }, `${fn.name} ${outcomeOf(fn)}`),
    h("p", { class: "problem" }, fn.problem),
    files.flatMap(([file, text]) => {
      const marked = place?.file === file && place.line;
      const lines = text.trimEnd().split(/\r?\n/).map((line, at) => h(at + 1 === marked ? "mark" : "span", null, line));
      return [h("h4", null, file), h("pre", null, lines)];
    }),
  ].flat();
}

/**
 * Returns a table of everyone's passed checks.
 * @param {Lesson} lesson
 * @param {Pupil[]} pupils
 * @param {string[]} tasks
 */
function summary(lesson, pupils, tasks) {
  const cell = (/** @type {Work | undefined} */ fn) => h("td", null, checksOf(fn) || "–");
  return h("table", null,
    h("thead", null, h("tr", null, [t("lessons.pupil_name"), ...tasks.map((task) => taskTitle(lesson, task))].map((text) => h("th", { scope: "col" }, text)))),
    h("tbody", null, pupils.map(({ name, namespace, work }) => h("tr", null,
      h("th", { scope: "row" }, h("a", { href: `#work-${namespace}` }, h("bdi", null, name))),
      tasks.map((task) => cell(work.find((fn) => fn.name === task)))))));
}

/** @param {Lesson} lesson */
async function report(lesson) {
  document.title = t("report.heading", { title: lesson.title });
  say(part("heading"), document.title);
  say(part("date"), new Date().toLocaleString(LANGUAGE, { dateStyle: "long", timeStyle: "short" }));
  offerDownload(lesson);

  const [functions, results] = await Promise.all([get(`/api/v1/functions?lesson=${lesson.code}`), get(classPath("/progress"))]);
  /** @type {Pupil[]} */
  const pupils = Object.entries(lesson.pupils)
    .map(([namespace, { name }]) => ({ name, namespace, work: workOf(lesson, namespace, functions, results) }))
    .sort((a, b) => compare(a.name, b.name));
  await loadFiles(pupils.flatMap(({ work }) => work));

  const filter = choice("task", offerTasks(select, lesson, show));
  function show() {
    const all = offerTasks(select, lesson, show);
    const only = filter.get();
    select.value = only ?? "";
    select.hidden = part("summary").hidden = !all.length;
    part("summary").replaceChildren(summary(lesson, pupils, only ? [only] : all));
    // Tasks come first, in the order in which they were handed out.
    const rank = (/** @type {Work} */ { name }) => (all.includes(name) ? all.indexOf(name) : all.length);
    part("work").replaceChildren(...pupils.map(({ name, namespace, work }) => {
      const shown = work.filter((fn) => !only || fn.name === only).sort((a, b) => rank(a) - rank(b) || compare(a.name, b.name));
      return h("section", { id: `work-${namespace}`, class: "card" },
        h("h2", null, h("bdi", null, name), " ", h("span", { class: "faint" }, lesson.title)),
        shown.length ? shown.map((fn) => program(lesson, fn)) : h("p", { class: "faint" }, t("report.nothing")));
    }));
  }
  select.addEventListener("change", () => {
    filter.set(select.value);
    show();
  });
  show();
  say(part("state"), pupils.length ? "" : t("report.nobody")).hidden = pupils.length > 0;
  part("options").hidden = false;
}

part("print").addEventListener("click", () => print());
part("own-pages").addEventListener("change", ({ target }) => {
  part("work").classList.toggle("own-pages", /** @type {HTMLInputElement} */ (target).checked);
});

try {
  if (!may("teach")) throw new Refusal(403, t("lessons.admins_only"));
  refreshClasses();
  await new Promise((resolve) => { onClasses(() => resolve(null)); });
  const lesson = shownClass();
  // Another class must never stand in for the one in the address.
  if (!lesson || (wanted && lesson.code !== wanted)) throw new Refusal(404, t("report.unknown"));
  await report(lesson);
} catch (error) {
  if (!(error instanceof Refusal)) throw error;
  say(part("state"), error.message).className = "problem";
}
