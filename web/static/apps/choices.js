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

/**
 * Fills `parent` with a checkbox for each namespace.
 * @param {HTMLElement} parent
 * @param {string[]} allowed
 */
export async function offerNamespaces(parent, allowed) {
  /** @type {{ name: string }[]} */
  const all = await get("/api/v1/namespaces");
  parent.replaceChildren(...all.map(({ name }) => h("label", { class: "check" },
    h("input", { type: "checkbox", value: name, checked: allowed.includes(name) }), name)));
}

export const chosenNamespaces = (/** @type {HTMLElement} */ parent) => [...parent.querySelectorAll("input")].filter((box) => box.checked).map((box) => box.value);
