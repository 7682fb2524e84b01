// The bramble as a stack of Pis, with the replicas on each, live.

import "../shell.js";
import { may } from "../api.js";
import { $, h, list } from "../dom.js";
import { isStill, on } from "../live.js";
import { called, count, rate } from "../format.js";
import { board, isAway, phaseOf, warningList } from "../board.js";
import { byNode, drawn } from "../dots.js";
import { watchMeetings } from "../meeting.js";
import { showFunctions } from "../overview/functions.js";
import { showUnfinished } from "../replace/unfinished.js";
import { parts, t } from "../texts.js";

/** With more Pis than this, the page loads the controls for searching and sorting them. */
const FEW = 4;

let nodes = null;
let functions = null;
let arrange = (entries) => entries;
let controls;
let appList;

const showStack = list($("stack"), ({ node }) => node.id, board);
const showCommon = warningList($("everywhere"), (text) => t("overview.on_every_pi", { warning: text }));

function showNodes() {
  // Warnings that every Pi has are said once.
  const there = nodes.filter((node) => !isAway(node));
  const common = there.length > 1 ? there[0].warnings.filter((text) => there.every((node) => node.warnings.includes(text))) : [];
  showCommon(there[0], common);
  const replicas = new Map(nodes.map((node) => [node.name, []]));
  for (const fn of functions ?? []) {
    for (const [name, phases] of byNode(fn.placements)) replicas.get(name)?.push(...drawn(fn, phases));
  }
  showStack(arrange(nodes.map((node) => {
    const here = replicas.get(node.name);
    return { node, common, here, words: [phaseOf(node)[0], node.leader ? t("pi.leader") : "", ...here.map(({ fn }) => called(fn))] };
  })));
}

function showNumbers() {
  const figure = (value, shown = count(value)) => ({ count: value, number: h("b", null, shown) });
  // Only a leader has the counts.
  const counted = (value, shown) => figure(value, isStill() ? "–" : shown);
  const sum = (of) => functions.reduce((all, fn) => all + (of(fn) ?? 0), 0);
  const up = nodes.filter((node) => !isAway(node)).length;
  const apps = nodes.reduce((all, node) => all + (node.apps ?? 0), 0);
  $("numbers").replaceChildren(...[
    up === nodes.length ? parts("overview.pi_count", figure(up)) : parts("overview.pis_up", figure(up, t("overview.of", { some: up, all: nodes.length }))),
    parts("overview.function_count", figure(functions.length)),
    apps > 0 && parts("overview.app_count", figure(apps)),
    parts("overview.replica_count", figure(sum((fn) => fn.ready))),
    parts("overview.call_count", counted(sum((fn) => fn.invocationCount))),
    parts("overview.per_second", counted(0, rate(sum((fn) => fn.rate)).replace("/s", ""))),
  ].filter(Boolean).map((words) => h("li", null, words)));
}

let arrived = false;
function show() {
  if (nodes) showNodes();
  if (functions) showFunctions(functions);
  if (!nodes || !functions) return;
  showNumbers();
  // A link to a Pi was followed before its board was there.
  if (!arrived && location.hash.startsWith("#pi-")) location.replace(location.hash);
  arrived = true;
}

watchMeetings();
on("waiting", (data) => data.length && import("../waiting.js"));
showUnfinished();
on("nodes", async (data) => {
  if (data.length > FEW) controls ??= import("../overview/many.js").then(({ manyPis }) => { arrange = manyPis(show); });
  if (may("change_nodes") && data.some((node) => node.apps)) appList ??= import("../overview/apps.js").then(({ watchApps }) => watchApps());
  await controls;
  nodes = data;
  show();
});
on("functions", (data) => { functions = data; show(); });
on("problems", (severities) => {
  $("problem-count").textContent = severities.length || "";
  $("problem-count").className = `status ${severities.includes("serious") ? "bad" : "warn"}`;
});
