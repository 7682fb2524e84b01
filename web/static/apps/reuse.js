// Lets the editor set an app up on data that exists already: a removed app's volumes, or a copy that was found on a disk.

import { get } from "../api.js";
import { h, say } from "../dom.js";
import { t } from "../texts.js";
import { copyDetails, routeOf } from "./copies.js";
import { byId } from "./view.js";

/** @typedef {import("./model.js").Kept} Kept */

/**
 * Shows the copy that the page's address names, if any, and returns it.
 * @param {Kept[]} kept
 */
export function chosenCopy(kept) {
  const id = new URLSearchParams(location.search).get("copy");
  const copy = kept.find((it) => it.id === id);
  if (id && !copy) {
    location.replace("/ui/apps");
  } else if (copy) {
    byId("editor").before(h("section", { class: "card part" }, h("p", null, t("app_copies.supply")), copyDetails(copy)));
    Object.assign(byId("name"), { value: copy.app, readOnly: true });
    byId("place").closest("label").hidden = true;
  }
  return copy;
}

/**
 * Returns the function that fills the form from the removed app whose volumes a new app with that name would get.
 * @param {Kept[]} kept
 * @param {Record<string, string>} variables The values to send, which this changes in place.
 * @returns {(name: string) => Promise<import("./model.js").Project | undefined>} Returns that app's project the first time.
 */
export function reuseHelper(kept, variables) {
  const usualHint = byId("name-hint").textContent;
  /** @type {Kept | undefined} */
  let current;
  /** The values that were filled in. @type {[string, string][]} */
  let filled = [];
  return async (name) => {
    const reused = kept.find((it) => it.reusable && it.app === name);
    const hasFound = kept.some((it) => it.needs_project && it.app === name);
    say(byId("name-hint"), reused ? t("apps.name_reuses", { node: reused.node }) : hasFound ? t("app_copies.name_found") : usualHint);
    if (reused === current) return undefined;
    current = reused;
    for (const [key, value] of filled.splice(0)) if (variables[key] === value) delete variables[key];
    if (!reused || reused.needs_project) return undefined;
    /** @type {import("./model.js").Project} */
    const project = await get(`${routeOf(reused)}/project`);
    if (reused !== current) return undefined;
    filled = Object.entries(project.variables ?? {}).filter(([key]) => !(key in variables));
    Object.assign(variables, Object.fromEntries(filled));
    return project;
  };
}
