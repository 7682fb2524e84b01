// One function: how it stands, trying it, its graphs, logs, replicas and settings.

import "../shell.js";
import { $, h, list, notify, say, sayWithCode, set, withCode } from "../dom.js";
import { on } from "../live.js";
import { Refusal, get, may, send } from "../api.js";
import { showCallError } from "../call-error.js";
import { badgeOf, bytes, called, count, pageOf, pageOfPi, status } from "../format.js";
import { onDemand } from "../on-demand.js";
import { settingsPanel } from "../controls/settings.js";
import { triggersPanel } from "../controls/triggers.js";
import { byNode, dots, drawn, mark } from "../dots.js";
import { earlierFiles } from "../earlier-files/notice.js";
import { emblem, entryOf } from "../emblem.js";
import { events } from "../events.js";
import { isFirstRun } from "../first-run.js";
import { notesOf, showNotes, showPassedNotes } from "../functions/notes.js";
import { FUNCTION, graphs } from "../graphs.js";
import { invokePanel } from "../invoke.js";
import { logView } from "../logs.js";
import { translateEvents } from "../messages.js";
import { scaleForm } from "../scale.js";
import { specForm } from "../spec-form.js";
import { showAbout } from "../store/about.js";
import { tabs } from "../tabs.js";
import { parts, t } from "../texts.js";

const { name, namespace } = $("function").dataset;
const full = { name, namespace };
const path = `/api/v1/functions/${encodeURIComponent(namespace)}/${encodeURIComponent(name)}`;
const DETAILS_EVERY_MS = 1000;

let summary = null;
/** Whether the function belongs to a closed class, which the live list leaves out. */
let isClosed = false;
/** Whether the example is still to run by itself. */
let isDue = isFirstRun(full);

mark($("mark"), full);
const showEvents = events($("events"));
let known;
const ready = new Promise((resolve) => { known = resolve; });
const panel = invokePanel({
  ...full,
  example: { method: "POST" },
  prepare() {
    isDue = false;
    // Who presses before it is known that there is an example waits for it.
    return panel.isOwn() ? null : ready;
  },
});
if (isDue) {
  panel.reset();
  say($("unanswered"), t("function.first_run"));
}
const logs = logView(full);
const drawGraphs = graphs($("plots"), FUNCTION);
const showWanted = scaleForm(full);
const spec = specForm($("spec"), { button: t("function.save"), locked: true, send: save });
const triggers = triggersPanel({ ...full, path, save, reload: () => summary && details() });
const settings = settingsPanel({ namespace, save });
showPassedNotes();
showCallError($("call-error"), full, path);
const earlier = earlierFiles(full, fetchDetails);
earlier.notice.classList.add("control-note");
$("health-check-advice").after(earlier.notice);
$("data-export").before(earlier.button);

/** Changes the settings that `patch` names, and shows the result. */
async function save(patch) {
  showNotes(await notesOf(await send("PATCH", path, patch, undefined, { prefer: "return=representation" })));
  notify(t("function.changed", { name }));
  await fetchDetails();
}

// Where its replicas are, at a glance.
const showWhere = list($("where"), ({ node }) => node, ({ node }) => {
  const replicas = h("ul", { class: "dots" });
  const show = dots(replicas);
  const element = h("li", null, h("a", { class: "node", href: pageOfPi(node) }, node), replicas);
  return { element, update: ({ phases }) => show(drawn(full, phases)) };
});

const showPlacements = list($("placements"), ({ replica }) => replica, ({ replica }) => {
  const [node, words, restarts, address, reason] = [h("a"), h("span"), h("span", { class: "faint" }), h("code", { class: "faint" }), h("span", { class: "note" })];
  const loaded = h("span", { class: "residence" });
  return {
    element: h("li", null, h("b", null, replica), node, words, loaded, restarts, address, reason),
    update(now) {
      set(say(node, now.node), "href", pageOfPi(now.node));
      set(say(words, status(now.phase)[0]), "class", `status ${status(now.phase)[1]}`);
      say(loaded, now.residence && (["busy", "idle", "frozen"].includes(now.residence) ? t("memory.loaded") : t("memory.not_loaded")));
      say(restarts, now.restarts ? t("function.restarts", { count: now.restarts }) : "");
      say(address, now.address);
      sayWithCode(reason, now.reason ?? "");
    },
  };
});

/** The page's note about a version that cannot start, and the sentence that takes its place in the head. */
let trial = {};

function showStanding(fn) {
  const [text, kind] = badgeOf(fn);
  set(say($("status"), text), "class", `status ${kind}`);
  const isNoted = fn.sentence === trial.note;
  const sentence = isNoted ? trial.instead : fn.sentence;
  const error = fn.status === "failing" && !isNoted ? fn.error : undefined;
  set(say($("sentence"), sentence), "title", sentence).hidden = Boolean(error);
  if (error && $("last-error").title !== error) $("last-error-text").replaceChildren(...withCode(error));
  set($("last-error"), "title", error).hidden = !error;
  // The head of the page keeps its height, and may cut the sentence: its end has the cure.
  say($("hindrance"), sentence).hidden = Boolean(error) || isNoted || !["waiting", "failing", "partly_ready"].includes(fn.status);
}

// How it stands: the summary comes by the stream of events, the details are asked for when it changes.
function showSummary(fn, before) {
  const gone = !fn;
  $("function").hidden = gone;
  $("gone").hidden = !gone;
  if (gone) return;
  if (fn.image !== before?.image) {
    emblem($("mark"), fn);
    showAbout(fn);
    $("image").replaceChildren(...parts("function.image", { image: h("code", null, fn.image) }));
  }
  set(say($("name"), called(fn)), "title", called(fn));
  showStanding(fn);
  say($("usage"), fn.usage ? t("function.usage", { cpu: Math.round(fn.usage.cpu) / 10, memory: bytes(fn.usage.totalMemoryBytes) }) : "");
  showWanted(fn.replicas ?? 0);
  showWhere([...byNode(fn.placements)].sort(([a], [b]) => (a < b ? -1 : 1)).map(([node, phases]) => ({ node, phases })));
  if (isDue && (fn.ready > 0 || !fn.replicas)) {
    isDue = false;
    // What somebody has typed meanwhile is theirs to send.
    if (panel.isOwn()) say($("unanswered"), t("run.unanswered"));
    else panel.run();
  }
}

let shownEvents;
function showDetails(fn) {
  // Every new set of earlier files causes an event.
  if (JSON.stringify(fn.events) !== shownEvents) earlier.refresh();
  shownEvents = JSON.stringify(fn.events);
  panel.aim({ ...full, ending: fn.labels["com.openfaas.ui.ext"], hasSource: Boolean(fn.source) });
  $("source").hidden = !fn.source;
  set($("source").firstChild, "href", `${pageOf(full)}/code`);
  showPlacements(fn.placements);
  logs.replicas(fn.placements);
  const why = fn.why ?? fn.sentences;
  // The first sentence only counts the replicas.
  trial = { note: fn.trial?.note?.text, instead: fn.sentences[0] };
  sayWithCode($("fallback"), trial.note ?? "").hidden = !trial.note;
  if (summary) showStanding(summary);
  const advice = why.find((_, at) => fn.why_i18n?.[at]?.id.startsWith("status.health-check-"));
  say($("health-check-advice"), advice?.replaceAll("`", "") ?? "").hidden = !advice;
  const items = why.filter((sentence) => sentence !== trial.note).map((sentence) => h("li", null, withCode(sentence)));
  if (fn.error_response) items.push(h("li", null, parts("function.error_response", { response: h("code", null, fn.error_response) })));
  // Replacing unchanged text would lose the selection, and a screen reader's place.
  if ($("why").textContent !== items.map((item) => item.textContent).join("")) $("why").replaceChildren(...items);
  const byCode = Object.entries(fn.invocations_by_code ?? {});
  const calls = (from, to) => byCode.reduce((sum, [code, times]) => sum + (code >= from && code < to ? times : 0), 0);
  const [succeeded, refused, failed] = [calls(0, 400), calls(400, 500), calls(500, 1000)];
  const outcomes = [
    succeeded && t("function.calls_succeeded", { count: succeeded }),
    refused && t("function.calls_refused", { count: refused }),
    failed && t("function.calls_failed", { count: failed }),
  ];
  say($("codes"), outcomes.filter(Boolean).join(" ") || t("function.not_called"));
  set($("codes"), "title", byCode.length > 0 && t("function.codes", { codes: byCode.map(([code, times]) => `${count(times)} × ${code}`).join(", ") }));
  translateEvents(fn.events).then(showEvents);
  $("no-events").hidden = fn.events.length > 0;
  spec.follow(fn);
  const isPupil = Boolean(summary?.pupil) && may("change_functions") && !may("change_images");
  for (const controls of [triggers, settings]) controls.follow(fn, isPupil);
}

/** What the store says about trying it. */
async function prefill(fn) {
  const entry = await entryOf(fn);
  if (entry?.example) panel.example(entry.example);
}

let asked = 0;
let again;
function details() {
  clearTimeout(again);
  const wait = asked + DETAILS_EVERY_MS - performance.now();
  if (wait > 0) {
    again = setTimeout(details, wait);
    return;
  }
  fetchDetails();
}

/** The time of the latest request whose response was shown. An older response must not bring back old settings. */
let answered = 0;
function fetchDetails() {
  const time = performance.now();
  asked = time;
  return get(path).then((fn) => {
    if (time < answered) return;
    answered = time;
    if (isClosed) follow({ ...fn, status: "scaled_to_zero", sentence: fn.sentences[0], ready: 0, placements: [] });
    showDetails(fn);
  }, () => {});
}

function follow(now) {
  const before = summary;
  summary = now;
  // The first list may be from just before it was deployed.
  if (!now && before === null && isDue) return;
  if (now && !before) prefill(now).finally(known);
  showSummary(now, before);
  if (now && !$("graphs").hidden) drawGraphs(path);
  if (now && JSON.stringify(now) !== JSON.stringify(before)) details();
}

// Loading and unloading do not change the summary.
setInterval(() => summary && !document.hidden && !$("replicas").hidden && details(), 3 * DETAILS_EVERY_MS);

on("lessons", (lessons) => {
  isClosed = lessons.some(({ closed, pupils }) => closed && namespace in pupils);
  if (isClosed) details();
});
on("functions", (functions) => {
  const now = functions.find((fn) => fn.name === name && fn.namespace === namespace);
  if (now?.private) {
    say($("gone").children[0], called(now));
    say($("gone").children[1], now.sentence);
    follow(undefined);
  } else if (now || !isClosed) {
    follow(now);
  }
});
// Why it is as it is may change with a node alone.
let phases = "";
on("nodes", (nodes) => {
  const now = nodes.map((node) => `${node.name} ${node.phase}`).join();
  if (now !== phases && summary) details();
  phases = now;
  if (summary && !$("graphs").hidden) drawGraphs(path);
});

// Removing, after its name was typed.
$("confirm").addEventListener("input", () => {
  $("remove").querySelector("button").disabled = $("confirm").value !== name;
});
$("remove").addEventListener("submit", async (event) => {
  event.preventDefault();
  if ($("confirm").value !== name) return;
  try {
    await send("DELETE", `/system/functions?namespace=${encodeURIComponent(namespace)}`, { functionName: name, namespace });
    panel.forget();
    location.assign(document.querySelector("a.back").href);
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    say($("remove-problem"), error.message);
  }
});

const panels = {
  logs,
  triggers,
  settings,
  data: onDemand(async () => (await import("../data/panel.js")).dataPanel(full)),
  versions: onDemand(async () => (await import("../functions/versions.js")).versionsPanel(path, fetchDetails)),
  queued: onDemand(async () => (await import("../queue/table.js")).queueTable(full)),
};
let shown;
tabs(document.querySelector("[role=tablist]"), (panelName) => {
  if (panelName === "graphs" && summary) drawGraphs(path);
  if (panels[panelName] === shown) return;
  shown?.stop();
  shown = panels[panelName];
  shown?.start();
});
