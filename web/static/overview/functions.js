// The overview's short list of functions: the user's own first, then those that are failing.

import { $, h, list, say, sayWithCode, set } from "../dom.js";
import { mark } from "../dots.js";
import { called, pageOf, rate, status } from "../format.js";
import { t } from "../texts.js";

/** @typedef {{ name: string, namespace: string, status: string, error?: string, ready: number, replicas?: number, rate: number, pupil: { name: string } | undefined }} Summary */

/** The length of the list, which is about as tall as four Pis. */
const MOST = 7;

/** @param {Summary} fn */
function entry(fn) {
  const dot = mark(h("span", { class: "dot", "aria-hidden": "true" }), fn);
  const [badge, note] = [h("span"), h("span")];
  const link = h("a", { href: pageOf(fn) }, dot, h("b", null, called(fn)), badge, note);
  return {
    element: h("li", null, link),
    /** @param {Summary} now */
    update(now) {
      const [text, kind] = status(now.status);
      const error = now.status === "failing" && now.error;
      set(say(badge, text), "class", `status ${kind}`);
      sayWithCode(note, error || `${t("overview.of", { some: now.ready, all: now.replicas ?? 0 })} · ${rate(now.rate)}`);
      set(note, "class", error ? "note problem" : "note");
      set(link, "title", error);
    },
  };
}

const showEntries = list($("legend"), (/** @type {Summary} */ fn) => `${fn.namespace}/${fn.name}`, entry);

/** @param {Summary} fn */
const rank = (fn) => (fn.pupil && fn.namespace === document.body.dataset.home ? 0 : fn.status === "failing" ? 1 : fn.pupil ? 3 : 2);

/** @param {Summary[]} functions */
export function showFunctions(functions) {
  showEntries([...functions].sort((a, b) => rank(a) - rank(b)).slice(0, MOST));
  say($("all-functions"), t("overview.show_all", { count: functions.length })).hidden = functions.length === 0;
  set($("no-functions"), "hidden", functions.length > 0);
}
