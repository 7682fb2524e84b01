// One function: how it stands, trying it, its graphs, logs, replicas and settings.

import "../shell.js";
import { $, h, list, notify, say, set } from "../dom.js";
import { on } from "../live.js";
import { Refusal, get, send } from "../api.js";
import { bytes, count, pageOf, pageOfPi, status } from "../format.js";
import { byNode, dots, drawn, mark } from "../dots.js";
import { described, emblem, entryOf } from "../emblem.js";
import { events } from "../events.js";
import { isFirstRun } from "../first-run.js";
import { FUNCTION, graphs } from "../graphs.js";
import { invokePanel } from "../invoke.js";
import { logView } from "../logs.js";
import { translateEvents } from "../messages.js";
import { queue } from "../queue.js";
import { scaleForm } from "../scale.js";
import { specForm } from "../spec-form.js";
import { tabs } from "../tabs.js";
import { LANGUAGE, parts, t } from "../texts.js";

const { name, namespace } = $("function").dataset;
const full = { name, namespace };
const path = `/api/v1/functions/${encodeURIComponent(namespace)}/${encodeURIComponent(name)}`;
const DETAILS_EVERY_MS = 1000;

let summary = null;
let settled = false;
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
const showQueue = queue($("queue"), $("queue-sum"), full);
const spec = specForm($("spec"), {
  button: t("function.save"),
  locked: true,
  async send(deployment) {
    await send("PUT", "/system/functions", deployment);
    notify(t("function.changed", { name }));
  },
});

// Where its replicas are, at a glance.
const showWhere = list($("where"), ({ node }) => node, ({ node }) => {
  const replicas = h("ul", { class: "dots" });
  const show = dots(replicas);
  const element = h("li", null, h("a", { class: "node", href: pageOfPi(node) }, node), replicas);
  return { element, update: ({ phases }) => show(drawn(full, phases)) };
});

const showPlacements = list($("placements"), ({ replica }) => replica, ({ replica }) => {
  const [node, words, restarts, address, reason] = [h("a"), h("span"), h("span", { class: "faint" }), h("code", { class: "faint" }), h("span", { class: "note" })];
  return {
    element: h("li", null, h("b", null, replica), node, words, restarts, address, reason),
    update(now) {
      set(say(node, now.node), "href", pageOfPi(now.node));
      set(say(words, status(now.phase)[0]), "class", `status ${status(now.phase)[1]}`);
      say(restarts, now.restarts ? t("function.restarts", { count: now.restarts }) : "");
      say(address, now.address);
      say(reason, now.reason ?? "");
    },
  };
});

// How it stands: the summary comes by the stream of events, the details are asked for when it changes.
function showSummary(fn, before) {
  const gone = !fn;
  $("function").hidden = gone;
  $("gone").hidden = !gone;
  if (gone) return;
  if (fn.image !== before?.image) {
    emblem($("mark"), fn);
    $("image").replaceChildren(...parts("function.image", { image: h("code", null, fn.image) }));
  }
  const [text, kind] = status(fn.status);
  const { sentence } = fn;
  set(say($("status"), text), "class", `status ${kind}`);
  set(say($("sentence"), sentence), "title", sentence);
  // The head of the page keeps its height, and may cut the sentence: its end has the cure.
  say($("hindrance"), sentence).hidden = !["waiting", "failing", "partly_ready"].includes(fn.status);
  say($("usage"), fn.usage ? t("function.usage", { cpu: count(fn.usage.cpu), memory: bytes(fn.usage.totalMemoryBytes) }) : "");
  showWanted(fn.replicas ?? 0);
  showWhere([...byNode(fn.placements)].sort(([a], [b]) => (a < b ? -1 : 1)).map(([node, phases]) => ({ node, phases })));
  if (isDue && (fn.ready > 0 || fn.status === "scaled_to_zero")) {
    isDue = false;
    // What somebody has typed meanwhile is theirs to send.
    if (panel.isOwn()) say($("unanswered"), t("run.unanswered"));
    else panel.run();
  }
}

function showDetails(fn) {
  panel.aim({ ...full, ending: fn.labels["com.openfaas.ui.ext"] });
  $("source").hidden = !fn.source;
  set($("source").firstChild, "href", `${pageOf(full)}/code`);
  showPlacements(fn.placements);
  logs.replicas(fn.placements);
  const why = fn.why ?? fn.sentences;
  $("why").replaceChildren(...why.map((sentence) => h("li", null, sentence)));
  say($("runs"), runs(fn.trigger));
  const codes = Object.entries(fn.invocations_by_code ?? {}).map(([code, times]) => `${count(times)} × ${code}`).join(", ");
  say($("codes"), codes ? t("function.codes", { codes }) : t("function.not_called"));
  translateEvents(fn.events).then(showEvents);
  $("no-events").hidden = fn.events.length > 0;
  showQueue();
  if (!settled) {
    settled = true;
    spec.show(fn);
  } else {
    spec.follow(fn);
  }
}

/** When it runs by itself. */
function runs(trigger) {
  if (!trigger) return "";
  const { by, last, next, problem, notice, dropped } = trigger;
  const at = (time) => ({ time: new Date(time).toLocaleString(LANGUAGE) });
  return [
    t("function.runs_by", { by }),
    next && t("function.runs_next", at(next)),
    last && t("function.ran_last", at(last)),
    problem && t("function.runs_problem", { problem }),
    notice && t("function.runs_notice", { notice }),
    dropped && t("function.runs_dropped", { runs: count(dropped.count), ...at(dropped.last), reason: dropped.reason }),
  ].filter(Boolean).join(" ");
}

/** What the store says about trying it. */
async function prefill(fn) {
  const entry = await entryOf(fn);
  if (!entry) return;
  $("described").replaceChildren(...described(entry.description));
  $("described").hidden = false;
  if (entry.example) panel.example(entry.example);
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
  asked = performance.now();
  get(path).then(showDetails, () => {});
}

on("functions", (functions) => {
  const now = functions.find((fn) => fn.name === name && fn.namespace === namespace);
  const before = summary;
  summary = now;
  // The first list may be from just before it was deployed.
  if (!now && before === null && isDue) return;
  if (now && !before) prefill(now).finally(known);
  showSummary(now, before);
  if (now && JSON.stringify(now) !== JSON.stringify(before)) details();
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
    location.assign("/ui/functions");
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    say($("remove-problem"), error.message);
  }
});

tabs(document.querySelector("[role=tablist]"), (panelName) => {
  if (panelName === "logs") logs.start();
  else logs.stop();
  if (panelName === "graphs" && summary) drawGraphs(path);
});
