// The teacher's page: how to join, what each pupil does, and what can be done for all at once.

import "../shell.js";
import { $, h, list, notify, say, set } from "../dom.js";
import { on } from "../live.js";
import { Refusal, get, json, may, send } from "../api.js";
import { download } from "../download.js";
import { DEFAULT_NAMESPACE } from "../format.js";
import { RUNTIMES, showClass } from "../lessons/tiles.js";
import { followHost, hostForNeighbours } from "../neighbours.js";
import { LANGUAGES } from "../start.js";
import { sure } from "../sure.js";
import { LANGUAGE, parts, t } from "../texts.js";

/** Where pupils join. In quotes of its own, because a proxy may serve the bramble below a path. */
const JOIN = "/join";

let lessons = null;
let functions = [];
let examples = [];

/** The lesson that is shown: the one in the page's address, else the latest. */
const current = () => lessons?.find(({ code }) => `#${code}` === location.hash) ?? lessons?.[0];

/** Does it, and says what stands in the way. */
async function attempt(what) {
  try {
    await what((method, path, body) => send(method, `/api/v1/lessons${path}`, body));
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    say($("problem"), error.message);
  }
}

/** The same for what somebody has pressed: earlier problems are settled by it. */
function act(what) {
  say($("problem"), "");
  return attempt(what);
}

let looks = 0;
const look = () => attempt(async () => {
  if (!may("teach")) throw new Refusal(0, t("lessons.admins_only"));
  const own = (looks += 1);
  const found = await get("/api/v1/lessons");
  // A later answer may have come first.
  if (own !== looks) return;
  lessons = found;
  show();
});

// How to join.

/** Where pupils reach this bramble. Not every tablet knows names that end in .local: the picture leads to an address. */
const hosts = () => [...new Set([location.host, hostForNeighbours()])];

const addresses = h("b");
$("address").append(...parts("lessons.open", { addresses }));

function invite({ code }) {
  const all = hosts();
  say(addresses, new Intl.ListFormat(LANGUAGE, { type: "disjunction" }).format(all.map((host) => `${host}${JOIN}`)));
  say($("code"), code);
  $("here").hidden = !/^(localhost|127\.)/.test(location.hostname);
  const link = `${location.protocol}//${all.at(-1)}${JOIN}?code=${code}`;
  set($("picture"), "src", `/ui/qr.svg?text=${encodeURIComponent(link)}`);
}

$("large").addEventListener("click", () => $("invitation").requestFullscreen?.());

// The lesson that is shown.

const showLessons = list($("lessons"), ({ code }) => code, ({ code, title }) => ({ element: h("option", { value: code }, title) }));
$("lessons").addEventListener("change", () => choose($("lessons").value));

function show() {
  if (!lessons) return;
  const lesson = current();
  $("newcomer").hidden = lessons.length > 0;
  for (const id of ["tally", "classroom", "ending"]) $(id).hidden = !lesson;
  $("start-button").classList.toggle("primary", !lesson);
  $("lessons").hidden = lessons.length < 2;
  showLessons(lessons);
  if (!lesson) return;
  if ($("lessons").value !== lesson.code) $("lessons").value = lesson.code;
  invite(lesson);
  say($("title"), lesson.title);
  say($("pause"), lesson.paused ? t("lessons.resume") : t("lessons.pause"));
  set(set($("export"), "href", `/api/v1/lessons/${lesson.code}/export`), "download", `${lesson.code}.tar`);
  showClass(lesson.pupils, functions);
  offer();
}

function choose(code) {
  history.replaceState(null, "", `#${code}`);
  show();
}

// What is done for all at once.

/** The entry that was chosen last. */
let picked;
$("function").addEventListener("change", () => { picked = $("function").value; });

/** Lists what can be copied: functions that belong to no pupil, then examples under other names. */
function offer() {
  const own = functions.filter((fn) => !fn.pupil && RUNTIMES.includes(fn.image));
  const others = examples.filter(({ name }) => !functions.some((fn) => !fn.pupil && fn.name === name));
  const options = [
    ...own.map((fn) => [`${fn.name}.${fn.namespace}`, fn.name]),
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
  act(async (ask) => {
    const name = await chosen();
    const { copied, kept, refused = {} } = await json(await ask("POST", `/${current().code}/copy`, { function: name }));
    const own = kept.length ? t("lessons.kept", { count: kept.length, names: kept.join(", ") }) : "";
    notify(`${t("lessons.copied", { count: copied, name: name.split(".")[0] })} ${own}`.trim());
    const reasons = Object.entries(refused).map(([pupil, why]) => `${pupil}: ${why}.`);
    say($("problem"), reasons.join(" "));
  });
});

$("pause").addEventListener("click", () => act(async (ask) => {
  const { code, paused } = current();
  await ask("PUT", `/${code}/pause`, { paused: !paused });
  await look();
}));

/** A title that no other lesson has; that of the bramble would be English. */
function numbered(number) {
  const title = t("lessons.numbered", { number });
  return lessons?.some((lesson) => lesson.title === title) ? numbered(number + 1) : title;
}

$("start").addEventListener("submit", (event) => {
  event.preventDefault();
  act(async (ask) => {
    const title = $("new-title").value.trim() || numbered(1);
    const { code } = await (await ask("POST", "", { title })).json();
    $("start").reset();
    history.replaceState(null, "", `#${code}`);
    await look();
  });
});

for (const [button, question] of [["keep", t("lessons.end_keep_sure")], ["remove", t("lessons.end_remove_sure")]]) {
  sure($(button), question, () => act(async (ask) => {
    await ask("DELETE", `/${current().code}?work=${button}`);
    $("ending").open = false;
    await look();
  }));
}

addEventListener("hashchange", show);
on("lessons", look);
on("functions", (data) => { functions = data; show(); });
followHost(show);
look();
examples = await get("/ui/examples.json");
show();
$("export").addEventListener("click", download);
