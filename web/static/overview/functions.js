// The overview's short list of functions: the user's own first, then those with errors. Others may see this page, so
// it never shows a pupil's status to anyone but that pupil.

import { $, h, list, say, sayWithCode, set } from "../dom.js";
import { mark } from "../dots.js";
import { badgeOf, called, pageOf, rate } from "../format.js";
import { t } from "../texts.js";

/** @typedef {{ name: string, namespace: string, status: string, error?: string, ready: number, replicas?: number, rate: number, private?: boolean, falls_back?: boolean, pupil: { name: string } | undefined }} Summary */

/** The length of the list, which is about as tall as four Pis. */
const MOST = 7;

/** @param {Summary} fn */
const isOthersWork = (fn) => Boolean(fn.pupil) && fn.namespace !== document.body.dataset.home;

/** @param {Summary} fn */
function entry(fn) {
  const dot = mark(h("span", { class: "dot", "aria-hidden": "true" }), fn);
  const [badge, note] = [h("span"), h("span")];
  const link = h("a", { href: pageOf(fn) }, dot, h("b", null, called(fn)), badge, note);
  return {
    element: h("li", null, link),
    /** @param {Summary} now */
    update(now) {
      const [text, kind] = now.private || isOthersWork(now) ? ["", "rest"] : badgeOf(now);
      const error = !isOthersWork(now) && now.status === "failing" && now.error;
      set(say(badge, text), "class", `status ${kind}`);
      const figures = `${t("overview.of", { some: now.ready, all: now.replicas ?? 0 })} · ${rate(now.rate)}`;
      sayWithCode(note, error || (now.private ? t("overview.private") : figures));
      set(note, "class", error ? "note problem" : "note");
      set(link, "title", error);
    },
  };
}

const showEntries = list($("legend"), (/** @type {Summary} */ fn) => `${fn.namespace}/${fn.name}`, entry);

/** @param {Summary} fn */
const rank = (fn) => (isOthersWork(fn) ? 4 : fn.private ? 3 : fn.pupil ? 0 : fn.status === "failing" || fn.falls_back ? 1 : 2);

/** @type {Summary[]} */
let latest = [];
/** Whether to list a pupil's functions. @type {(namespace: string) => boolean} */
let isListed = () => false;
/** @type {Promise<void> | undefined} */
let following;

/** Follows the classes. Most brambles have none, so their modules are loaded on demand. */
async function followClasses() {
  const [{ classOf, onClasses }, { inCurrentClass }] = await Promise.all([import("../lessons/classes.js"), import("../lessons/scope.js")]);
  isListed = (namespace) => inCurrentClass(namespace, true) && !classOf(namespace)?.closed;
  onClasses(() => showFunctions(latest));
}

/** @param {Summary[]} functions */
export function showFunctions(functions) {
  latest = functions;
  if (functions.some(isOthersWork)) following ??= followClasses();
  const listed = functions.filter((fn) => !isOthersWork(fn) || isListed(fn.namespace));
  showEntries(listed.sort((a, b) => rank(a) - rank(b)).slice(0, MOST));
  say($("all-functions"), t("overview.show_all", { count: listed.length })).hidden = listed.length === 0;
  set($("no-functions"), "hidden", listed.length > 0);
}
