// The controls for choosing a Pi or disk, and the namespaces that may connect to an app.

import { get } from "../api.js";
import { h } from "../dom.js";
import { bytes } from "../format.js";
import { t } from "../texts.js";
import { draw } from "./view.js";

/** @typedef {{ node: string, disk?: string, label: string }} Place */

/**
 * Lists the cards of `nodes`, and all formatted disks.
 * @param {string[]} nodes
 * @param {import("./model.js").Disks} disks
 * @returns {Place[]}
 */
export function placesOn(nodes, disks) {
  const onDisks = Object.entries(disks).flatMap(([node, all]) => all.filter((disk) => disk.free_bytes !== null)
    .map(({ id, model, bytes: size }) => ({ node, disk: id, label: t("apps.on_disk", { node, model, size: bytes(size) }) })));
  const onCards = nodes.map((node) => ({ node, label: t("apps.on_card", { node }) }));
  return [...onCards, ...onDisks].sort((one, other) => one.node.localeCompare(other.node, "en", { numeric: true }));
}

/**
 * Offers `places`, after an option that lets Bramble choose. Keeps the selection if it is still available.
 * @param {HTMLSelectElement} select
 * @param {Place[]} places
 */
export function offerPlaces(select, places) {
  const { value } = select;
  draw(select, [{ label: t("apps.automatic") }, ...places], ({ label, ...place }) => new Option(label, JSON.stringify(place), false, JSON.stringify(place) === value));
}

/** Returns the chosen place, as the API expects it. */
export const chosenPlace = (/** @type {HTMLSelectElement} */ select) => JSON.parse(select.value || "{}");

/** @typedef {{ title: string, pupils: Record<string, { name: string }> }} Lesson */

/**
 * @param {string} namespace
 * @param {string} label
 * @param {string[]} allowed
 */
const checkbox = (namespace, label, allowed) => h("label", { class: "check" }, h("input", { type: "checkbox", value: namespace, checked: allowed.includes(namespace) }), label);

/**
 * Returns one checkbox for a whole class, with its pupils folded away.
 * @param {Lesson} lesson
 * @param {string[]} allowed
 */
function wholeClass({ title, pupils }, allowed) {
  const labels = Object.entries(pupils).map(([namespace, { name }]) => checkbox(namespace, name, allowed));
  const boxes = labels.map((label) => label.firstElementChild);
  const all = h("input", { type: "checkbox", onchange: () => { for (const box of boxes) box.checked = all.checked; } });
  function summarise() {
    all.checked = boxes.every((box) => box.checked);
    all.indeterminate = !all.checked && boxes.some((box) => box.checked);
  }
  summarise();
  return h("div", { class: "class" }, h("label", { class: "check" }, all, title),
    h("details", { onchange: summarise }, h("summary", null, t("apps.pupils", { count: boxes.length })),
      h("div", { class: "namespaces" }, labels), h("p", { class: "hint" }, t("apps.later_pupils"))));
}

/**
 * Fills `parent` with a checkbox for each class, and for each namespace that belongs to none.
 * @param {HTMLElement} parent
 * @param {string[]} allowed
 */
export async function offerNamespaces(parent, allowed) {
  /** @type {[{ name: string }[], Lesson[]]} */
  const [all, lessons] = await Promise.all([get("/api/v1/namespaces"), get("/api/v1/lessons")]);
  const others = all.filter(({ name }) => !lessons.some(({ pupils }) => Object.hasOwn(pupils, name)));
  parent.replaceChildren(...others.map(({ name }) => checkbox(name, name, allowed)),
    ...lessons.filter(({ pupils }) => Object.keys(pupils).length).map((lesson) => wholeClass(lesson, allowed)));
}

export const chosenNamespaces = (/** @type {HTMLElement} */ parent) => [...parent.querySelectorAll("input")].filter((box) => box.checked && box.hasAttribute("value")).map((box) => box.value);
