// The store's ready-made apps, which only admins can see.

import { get } from "../api.js";
import { appIcon, openButton } from "../apps/launcher.js";
import { badge, pageOf } from "../apps/model.js";
import { draw } from "../apps/view.js";
import { h } from "../dom.js";
import { bytes } from "../format.js";
import { t } from "../texts.js";

/**
 * A ready-made app, in the form that the store searches. `installed` is the bramble's app of the same name.
 * @typedef {Omit<import("../apps/model.js").StoreApp, "description">
 *   & { description: string, category: string, installed?: import("../apps/model.js").App }} Entry
 */

/** @type {import("../apps/model.js").StoreApp[] | undefined} */
let offered;

/** @returns {Promise<Entry[]>} */
export async function appEntries() {
  offered ??= /** @type {import("../apps/model.js").StoreApp[]} */ (await get("/api/v1/app-store"));
  /** @type {import("../apps/model.js").Apps} */
  const { apps } = await get("/api/v1/apps");
  return offered.map((entry) => (
    { ...entry, description: entry.description.text, category: "apps", installed: apps.find(({ name }) => name === entry.name) }));
}

/** @param {Entry} entry */
export function appCard({ name, title, description, memory_bytes: memory, needs_internet: needsInternet, does_not_fit: misfit }) {
  const state = h("span", null);
  const open = openButton(title);
  const manage = h("a", { href: pageOf(name), "aria-label": t("store.manage_named", { title }) }, t("store.manage"));
  const href = `/ui/new-app?store=${name}`;
  const another = h("a", { class: "quiet", href }, t("store.another"));
  const setUp = h("a", { class: "button primary", href, "aria-label": t("apps.set_up_named", { name: title }) }, t("apps.set_up"));
  const problem = h("p", { class: "problem small" }, misfit && t("apps.does_not_fit", { reason: misfit.text }));
  const element = h("li", { class: "card entry", "data-app": name },
    appIcon(name),
    h("div", { class: "words" },
      h("h2", null, title, " ", h("span", { class: "kind" }, t("store.app")), state),
      h("p", null, description),
      h("p", { class: "needs" }, t("apps.memory", { size: bytes(memory) }), " · ", needsInternet ? t("apps.needs_internet") : t("apps.works_offline"))),
    h("p", { class: "actions" }, open.element, manage, setUp, another), problem);
  return {
    element,
    /** @param {Entry} entry */
    update({ installed }) {
      draw(state, installed ? [installed.status] : [], badge);
      open.update(installed);
      manage.className = open.element.hidden ? "button" : "quiet";
      for (const link of [manage, another]) link.hidden = !installed;
      for (const part of [setUp, problem]) part.hidden = Boolean(installed);
    },
  };
}
