// Replicas as coloured dots, labelled with their pupil's name or two letters of their function's. A dot's style shows its
// state, and screen readers get both in words.

import { h, list, set, say } from "./dom.js";
import { called, look, monogram, pageOf, paint, status } from "./format.js";
import { t } from "./texts.js";

/** Most dots drawn for one function on one node; more become a number. */
const MOST = 12;

/** The mark of a function: a dot that says no phase. */
export function mark(element, fn) {
  paint(element, fn);
  return say(element, monogram(fn.name));
}

/** Counts a function's placements: by node, then by phase. */
export function byNode(placements) {
  const nodes = new Map();
  for (const { node, phase } of placements ?? []) {
    if (!nodes.has(node)) nodes.set(node, []);
    nodes.get(node).push(phase);
  }
  return nodes;
}

const ORDER = ["ready", "starting", "failing", "draining", "frozen", "stopped"];

/** What to draw for these phases of one function on one node: `{ key, fn, phase, more }`. */
export function drawn(fn, phases) {
  const sorted = [...phases].sort((a, b) => ORDER.indexOf(a) - ORDER.indexOf(b));
  const dots = sorted.slice(0, MOST).map((phase, place) => ({ key: `${fn.namespace}/${fn.name}/${place}`, fn, phase }));
  if (sorted.length > MOST) dots[MOST - 1].more = sorted.length - MOST;
  return dots;
}

/** Keeps the dots below `parent`; each leads to its function. */
export function dots(parent) {
  return list(parent, (dot) => dot.key, ({ fn }) => {
    const dot = paint(h("a", { href: pageOf(fn) }), fn);
    const more = h("span", { class: "more" });
    const element = h("li", null, dot, more);
    return {
      element,
      update({ fn: now, phase: own, more: rest }) {
        let phase = own === "ready" && now.status === "failing" ? "failing" : own;
        // The dot bears the pupil's name, so it must not show an error.
        if (now.pupil && phase === "failing") phase = own === "ready" ? own : "stopped";
        say(dot, now.pupil?.name ?? monogram(now.name));
        set(dot, "class", `dot ${look(phase)}${phase === "draining" ? " draining" : ""}${now.pupil ? " named" : ""}`);
        const told = { letters: dot.textContent, name: called(now), phase: status(phase)[0], count: rest };
        set(dot, "title", `${told.name}: ${told.phase}`);
        set(dot, "aria-label", rest ? t("format.dot_and_more", told) : t("format.dot", told));
        say(more, rest ? `+${rest}` : "");
      },
    };
  });
}
