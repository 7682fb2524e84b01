// A function in the list, as a card or as a row of the compact table.

import { h, say, set } from "../dom.js";
import { emblem } from "../emblem.js";
import { DEFAULT_NAMESPACE, badgeOf, count, pageOf, rate } from "../format.js";
import { t } from "../texts.js";

/**
 * A function's summary, with `owner`: its pupil's name, or else its namespace.
 * @typedef {{ name: string, namespace: string, owner: string, image: string, status: string, sentence: string, error?: string,
 *   pupil?: { name: string, colour: number }, ready: number, replicas?: number, invocationCount?: number, rate: number,
 *   private?: boolean, falls_back?: boolean }} Listed
 */

/** @param {Listed} fn */
const ownerOf = ({ owner, namespace }) => (namespace === DEFAULT_NAMESPACE ? "" : owner);

/**
 * Returns why a function is failing, or why its previous version serves. One that has failed too rarely for that may still have an error.
 * @param {Listed} fn
 */
function problemOf({ status: phase, error, sentence, falls_back: fallsBack }) {
  if (fallsBack) return sentence;
  if (phase === "failing") return error ?? sentence;
  return error ? t("functions.last_error", { error }) : "";
}

/**
 * Returns a function that fills the parts that both views have. It skips functions whose values have not changed.
 * @param {HTMLElement} badge
 * @param {HTMLElement[]} figures Replicas, calls and rate.
 * @param {(fn: Listed, problem: string) => void} fillRest
 */
function updater(badge, figures, fillRest) {
  let shown = "";
  return (/** @type {Listed} */ fn) => {
    const values = JSON.stringify([fn.owner, fn.image, fn.status, fn.falls_back, fn.sentence, fn.error, fn.ready, fn.replicas, fn.invocationCount, fn.rate]);
    if (values === shown) return;
    shown = values;
    const [text, kind] = badgeOf(fn);
    set(say(badge, text), "class", `status ${kind}`);
    [`${fn.ready}/${fn.replicas ?? 0}`, count(fn.invocationCount), rate(fn.rate)].forEach((figure, at) => say(figures[at], figure));
    fillRest(fn, problemOf(fn).replaceAll("`", ""));
  };
}

/**
 * A classmate's function in a private class shows only its name and owner, which is enough to call it.
 * @param {HTMLElement} element
 * @param {HTMLElement} owner The part of `element` that names the owner.
 */
const outline = (element, owner) => ({ element, update: (/** @type {Listed} */ now) => say(owner, now.owner) });

const privateBadge = () => h("span", { class: "status rest" }, t("functions.private"));

/** @param {Listed} fn */
export function card(fn) {
  if (fn.private) {
    const owner = h("span", { class: "faint" });
    return outline(h("li", { class: "row" }, h("span", { class: "who" }, h("span", { class: "name" }, h("b", null, fn.name), owner, privateBadge()))), owner);
  }
  const [badge, place, sentence, image] = [h("span"), h("span", { class: "faint" }), h("span"), h("code")];
  const titles = [t("functions.replicas"), t("functions.calls"), t("functions.rate")];
  const figures = titles.map(() => h("b"));
  return {
    element: h("li", null, h("a", { class: "row", href: pageOf(fn) },
      emblem(h("span", { class: "dot big", "aria-hidden": "true" }), fn),
      h("span", { class: "who" }, h("span", { class: "name" }, h("b", null, fn.name), place, badge), sentence, image),
      h("span", { class: "cells" }, titles.map((title, at) => h("span", { class: "cell" }, figures[at], h("span", { class: "faint" }, title)))))),
    update: updater(badge, figures, (now, problem) => {
      place.hidden = !ownerOf(now);
      say(place, now.pupil ? t("activity.by", { user: now.owner }) : t("functions.in", { namespace: ownerOf(now) }));
      set(say(sentence, problem || now.sentence), "class", problem ? "sentence problem" : "sentence");
      say(image, now.image);
    }),
  };
}

/** @param {Listed} fn */
export function tableRow(fn) {
  const [badge, owner, note] = [h("span"), h("td"), h("span")];
  const figures = [0, 1, 2].map(() => h("td", { class: "number" }));
  if (fn.private) return outline(h("tr", null, h("th", { scope: "row" }, fn.name), owner, h("td", null, privateBadge()), figures), owner);
  return {
    element: h("tr", null,
      h("th", { scope: "row" }, h("a", { href: pageOf(fn), title: fn.name }, fn.name)), owner, h("td", null, badge, " ", note), figures),
    update: updater(badge, figures, (now, problem) => {
      set(say(owner, ownerOf(now)), "title", now.namespace);
      const text = problem || (["waiting", "partly_ready"].includes(now.status) ? now.sentence : "");
      set(set(say(note, text), "title", text || null), "class", problem ? "problem" : "faint");
    }),
  };
}
