// The bramble as a stack of Pis, with the replicas on each, live.

import "../shell.js";
import "../waiting.js";
import { $, h, list, say, set } from "../dom.js";
import { isStill, on } from "../live.js";
import { called, count, pageOf, rate, status } from "../format.js";
import { board, isAway, warningList } from "../board.js";
import { mark } from "../dots.js";
import { watchMeetings } from "../meeting.js";
import { parts, t } from "../texts.js";

let nodes = null;
let functions = null;

function entry(fn) {
  const dot = mark(h("span", { class: "dot", "aria-hidden": "true" }), fn);
  const words = h("span", { class: "status" });
  const ready = h("span", { class: "number" });
  const pace = h("span", { class: "number faint" });
  const element = h("li", null, h("a", { href: pageOf(fn) }, dot, h("b", null, called(fn)), words, ready, pace));
  return {
    element,
    update(now) {
      const [text, kind] = status(now.status);
      say(words, text);
      set(words, "class", `status ${kind}`);
      say(ready, t("overview.of", { some: now.ready, all: now.replicas ?? 0 }));
      say(pace, rate(now.rate));
    },
  };
}

const showStack = list($("stack"), ({ node }) => node.id, board);
const showCommon = warningList($("everywhere"), (text) => t("overview.on_every_pi", { warning: text }));
const showLegend = list($("legend"), (fn) => `${fn.namespace}/${fn.name}`, entry);

function showNodes() {
  // Warnings that every Pi has are said once.
  const there = nodes.filter((node) => !isAway(node));
  const common = there.length > 1 ? there[0].warnings.filter((text) => there.every((node) => node.warnings.includes(text))) : [];
  showCommon(there[0], common);
  showStack(nodes.map((node) => ({ node, common, functions: functions ?? [] })));
}

function showNumbers() {
  const figure = (value, shown = count(value)) => ({ count: value, number: h("b", null, shown) });
  // Only a leader has the counts.
  const counted = (value, shown) => figure(value, isStill() ? "–" : shown);
  const sum = (of) => functions.reduce((all, fn) => all + (of(fn) ?? 0), 0);
  const up = nodes.filter((node) => !isAway(node)).length;
  $("numbers").replaceChildren(...[
    up === nodes.length ? parts("overview.pi_count", figure(up)) : parts("overview.pis_up", figure(up, t("overview.of", { some: up, all: nodes.length }))),
    parts("overview.function_count", figure(functions.length)),
    parts("overview.replica_count", figure(sum((fn) => fn.ready))),
    parts("overview.call_count", counted(sum((fn) => fn.invocationCount))),
    parts("overview.per_second", counted(0, rate(sum((fn) => fn.rate)).replace("/s", ""))),
  ].map((words) => h("li", null, words)));
}

let arrived = false;
function show() {
  if (nodes) showNodes();
  if (functions) {
    showLegend(functions);
    $("newcomer").hidden = functions.length > 0;
    $("running").hidden = functions.length === 0;
  }
  if (!nodes || !functions) return;
  showNumbers();
  // A link to a Pi was followed before its board was there.
  if (!arrived && location.hash.startsWith("#pi-")) location.replace(location.hash);
  arrived = true;
}

watchMeetings();
on("nodes", (data) => { nodes = data; show(); });
on("functions", (data) => { functions = data; show(); });
