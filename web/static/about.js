// All that is known of one board, in the words that the bramble has for it; asked for only while somebody looks.

import { h, list, say, set } from "./dom.js";
import { get } from "./api.js";
import { meaning } from "./light.js";
import { t } from "./texts.js";

/** Milliseconds after which what is shown is asked for anew. */
const STALE = 4000;

function fact() {
  const title = h("dt");
  const words = h("dd");
  return {
    element: h("div", null, title, words),
    update(now) {
      say(title, now.title);
      say(words, now.words);
    },
  };
}

/** `{ element, update(node) }`. */
export function about() {
  let node;
  let asked = 0;
  const facts = h("dl");
  const problem = h("p", { class: "problem", role: "alert" });
  const summary = h("summary", null, t("pi.about"));
  const history = h("div", { class: "graphs", hidden: true });
  let drawing;
  const memory = h("div", { class: "memory-use", hidden: true });
  let memoryView;
  const results = h("div");
  const start = h("button", { type: "button", onclick: selfTest }, t("doctor.start"));
  const tester = h("div", { class: "self-test", "data-needs": "change_nodes" }, start, results);
  const element = h("details", { class: "about" }, summary, memory, facts, tester, history, problem);
  const show = list(facts, ({ title }) => title, fact);

  async function selfTest() {
    // A disabled button would lose the focus.
    if (start.hasAttribute("aria-disabled")) return;
    set(start, "aria-disabled", "true");
    await import("./doctor.js").then(({ check }) => check(node.name, results), () => say(results, t("frame.no_answer")));
    set(start, "aria-disabled", null);
  }

  async function look() {
    if (!element.open || Date.now() - asked < STALE) return;
    asked = Date.now();
    const path = `/api/v1/nodes/${encodeURIComponent(node.name)}`;
    // The first page does without the graphs' code.
    drawing ??= import("./graphs.js").then(({ forNode, graphs }) => graphs(history, forNode(node)));
    drawing.then((draw) => draw(path));
    memoryView ??= import("./overview/memory.js").then(({ memoryUse }) => memoryUse(memory));
    try {
      const details = await get(path);
      const { about: known, light } = details;
      memoryView.then((showMemory) => showMemory(details));
      show(light ? [...known, { title: t("pi.light"), words: meaning(light) }] : known);
      say(problem, "");
    } catch (refusal) {
      say(problem, refusal.message);
    }
  }

  element.addEventListener("toggle", () => {
    asked = 0;
    look();
  });
  return {
    element,
    update(now) {
      node = now;
      set(summary, "aria-label", t("pi.about_pi", { name: now.name }));
      look();
    },
  };
}
