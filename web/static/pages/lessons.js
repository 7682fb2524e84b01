// The teacher's page: how to join, what each pupil does, and what can be done for all at once.

import "../shell.js";
import { $, h, list, notify, say, set } from "../dom.js";
import { on } from "../live.js";
import { Refusal, get, json, may, send } from "../api.js";
import { sends } from "../form.js";
import { DEFAULT_NAMESPACE } from "../format.js";
import { allClasses, classOf, onClasses, refreshClasses, shownClass } from "../lessons/classes.js";
import { closedFunctions } from "../lessons/closed.js";
import { setCurrentClass } from "../lessons/current.js";
import { showInvitation } from "../lessons/invitation.js";
import { RUNTIMES, changeClass, classPath, offerDownload } from "../lessons/parts.js";
import { showRequests } from "../lessons/requests.js";
import { showSettings } from "../lessons/settings.js";
import { offerTasks } from "../lessons/task-choice.js";
import { showClass } from "../lessons/tiles.js";
import { compare } from "../lists/sort.js";
import { followHost } from "../neighbours.js";
import { LANGUAGES } from "../start.js";
import { t } from "../texts.js";

/** The interval at which results and join requests are fetched. */
const POLL_MS = 2000;

let functions = [];
let examples = [];
let results = {};
let isCreating = false;
/** The class that was shown last. */
let shownCode;
/** The task that the teacher has chosen; otherwise the tiles show the latest. */
let chosenTask;

/** Does what somebody has pressed, and says what stands in the way. */
async function act(what) {
  say($("problem"), "");
  try {
    await what();
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    say($("problem"), error.message);
  }
}

// The class that is shown.

const groups = [[$("open-classes"), false], [$("closed-classes"), true]].map(([group, isClosed]) => {
  const showOptions = list(group, ({ code }) => code, ({ code }) => {
    const element = h("option", { value: code });
    return { element, update: ({ title }) => say(element, title) };
  });
  return (classes) => {
    showOptions(classes.filter(({ closed }) => Boolean(closed) === isClosed).sort((a, b) => compare(a.title, b.title)));
    group.hidden = !group.children.length;
  };
});
$("lessons").addEventListener("change", () => setCurrentClass($("lessons").value));
$("shown-task").addEventListener("change", () => {
  chosenTask = $("shown-task").value;
  show();
});

function show() {
  const classes = allClasses();
  if (!classes) return;
  const lesson = shownClass();
  $("newcomer").hidden = Boolean(lesson) && !isCreating;
  set($("new-class"), "aria-expanded", String(isCreating));
  for (const id of ["lessons", "new-class", "tally", "to-tasks", "lesson"]) $(id).hidden = !lesson;
  $("task-field").hidden = !lesson?.tasks?.length;
  for (const showGroup of groups) showGroup(classes);
  if (!lesson) {
    document.body.classList.remove("presenting");
    return;
  }
  if (lesson.code !== shownCode) {
    [shownCode, results, chosenTask] = [lesson.code, {}, undefined];
    say($("problem"), "");
    showRequests([]);
    poll();
  }
  if ($("lessons").value !== lesson.code) $("lessons").value = lesson.code;
  set($("lesson"), "data-state", lesson.closed ? "closed" : "open");
  say($("pause"), lesson.paused ? t("lessons.resume") : t("lessons.pause")).classList.toggle("paused", lesson.paused);
  set($("report"), "href", `/ui/lessons/report?class=${lesson.code}`);
  const tasks = offerTasks($("shown-task"), lesson, show);
  const task = tasks.includes(chosenTask) ? chosenTask : tasks.at(-1) ?? "";
  if ($("shown-task").value !== task) $("shown-task").value = task;
  const stored = closedFunctions(lesson, show);
  const own = lesson.closed && stored ? stored : functions.filter((fn) => classOf(fn.namespace) === lesson);
  showInvitation(lesson);
  offerDownload(lesson);
  showClass(lesson, own, results, task);
  showSettings(lesson, own.length);
  offer();
  showTasks(lesson);
}

let tasksPanel;
/** The class and tasks that the panel shows. */
let shownTasks;
function showTasks({ code, tasks = [] }) {
  const now = String([code, ...tasks]);
  if (now === shownTasks) return;
  shownTasks = now;
  if (tasksPanel) tasksPanel.then(({ refresh }) => refresh());
  else tasksPanel = import("../tasks/list.js").then(({ taskList }) => taskList($("task-list"), shownClass));
}

let polls = 0;
let nextPoll;
async function poll() {
  clearTimeout(nextPoll);
  const own = (polls += 1);
  const lesson = shownClass();
  if (lesson && !document.hidden) {
    // The banner reports a lost connection, and the next round tries again.
    const fetched = (rest) => get(classPath(rest)).catch(() => null);
    const [progress, requests] = await Promise.all([fetched("/progress"), lesson.private && !lesson.closed ? fetched("/requests") : []]);
    if (own !== polls) return;
    results = progress ?? results;
    if (requests) showRequests(requests);
    show();
  }
  if (own === polls) nextPoll = setTimeout(poll, POLL_MS);
}
document.addEventListener("visibilitychange", poll);

// What is done for all at once.

/** The entry that was chosen last. */
let picked;
$("function").addEventListener("change", () => { picked = $("function").value; });

/** Lists what can be copied: functions that are neither a pupil's nor a task, then examples under other names. */
function offer() {
  const own = functions.filter((fn) => !fn.pupil && RUNTIMES.includes(fn.image) && fn.annotations?.["bramble.task"] !== "true");
  const others = examples.filter(({ name }) => !functions.some((fn) => !fn.pupil && fn.name === name));
  const options = [
    ...own.map((fn) => [`${fn.name}.${fn.namespace}`, fn.namespace === DEFAULT_NAMESPACE ? fn.name : `${fn.name}.${fn.namespace}`]),
    ...others.map(({ name, title, source }) => [`${source.runtime}/${name}`, `${title} (${LANGUAGES[source.runtime]})`]),
  ];
  const text = JSON.stringify(options);
  // A list that somebody has open stays as it is.
  if ($("function").dataset.options === text) return;
  $("function").dataset.options = text;
  $("function").replaceChildren(...options.map(([value, words]) => h("option", { value, selected: value === picked }, words)));
}

/** The function to copy; an example becomes one first, which the teacher can show. */
async function chosen() {
  const { value } = $("function");
  const example = examples.find(({ name, source }) => `${source.runtime}/${name}` === value);
  if (!example) return value;
  await send("POST", "/system/functions", { service: example.name, envVars: example.envVars, source: example.source });
  picked = `${example.name}.${DEFAULT_NAMESPACE}`;
  return picked;
}

$("copy").addEventListener("submit", (event) => {
  event.preventDefault();
  act(async () => {
    const path = classPath("/copy");
    const name = await chosen();
    const { copied, kept, refused = {} } = await json(await send("POST", path, { function: name }));
    const own = kept.length ? t("lessons.kept", { count: kept.length, names: kept.join(", ") }) : "";
    notify(`${t("lessons.copied", { count: copied, name: name.split(".")[0] })} ${own}`.trim());
    const reasons = Object.entries(refused).map(([pupil, why]) => `${pupil}: ${why}.`);
    say($("problem"), reasons.join(" "));
  });
});

$("pause").addEventListener("click", () => act(() => changeClass("PUT", "/pause", { paused: !shownClass().paused })));

for (const [pressed, next, closed] of [["close", "reopen", true], ["reopen", "large", false]]) {
  $(pressed).addEventListener("click", () => act(async () => {
    // Closing takes a moment, because it waits for the pupils' last drafts.
    $(pressed).disabled = true;
    await changeClass("PATCH", "", { closed }).finally(() => { $(pressed).disabled = false; });
    $(next).focus();
  }));
}

// A new class.

/** A title that no other class has; that of the bramble would be English. */
function numbered(number) {
  const title = t("lessons.numbered", { number });
  return allClasses().some((lesson) => lesson.title === title) ? numbered(number + 1) : title;
}

$("new-class").addEventListener("click", () => {
  isCreating = !isCreating;
  show();
  if (isCreating) $("new-title").focus();
});

sends($("start"), async ({ title, private: privacy }) => {
  // A second press would create a second class.
  $("start-button").disabled = true;
  try {
    const { code } = await (await send("POST", "/api/v1/lessons", { title: title.value.trim() || numbered(1), private: privacy.checked })).json();
    await refreshClasses();
    $("start").reset();
    isCreating = false;
    setCurrentClass(code);
    show();
    $("large").focus();
  } finally {
    $("start-button").disabled = false;
  }
});

if (may("teach")) {
  onClasses(show);
  on("functions", (data) => { functions = data; show(); });
  followHost(show);
  refreshClasses();
  examples = await get("/ui/examples.json");
  show();
} else {
  say($("problem"), t("lessons.admins_only"));
}
