// Pupils who are waiting for the teacher to let them continue on a new device.

import { send } from "../api.js";
import { h, list, say } from "../dom.js";
import { attempt } from "../form.js";
import { t } from "../texts.js";
import { classPath, part } from "./parts.js";

/** @typedef {{ id: string, name: string, device?: string }} JoinRequest */

/** @type {JoinRequest[]} */
let shown = [];

/**
 * Decides only on requests that the teacher has seen.
 * @param {"approve" | "refuse"} decision
 * @param {string[]} ids
 */
const decide = (decision, ids) => attempt(async () => {
  await send("POST", classPath(`/requests/${decision}`), { ids });
  showRequests(shown.filter(({ id }) => !ids.includes(id)));
});

const showRows = list(part("request-list"), (/** @type {JoinRequest} */ { id }) => id, (/** @type {JoinRequest} */ { id, name, device = "" }) => {
  const [browser, system] = device.split(" on ");
  const twice = h("span", { class: "status warn" });
  return {
    element: h("li", null,
      h("span", null, h("b", null, h("bdi", null, name)), " ", twice, h("span", { class: "note" }, system ? t("people.client", { browser, system }) : browser)),
      h("button", { type: "button", class: "approve", "aria-label": t("lessons.approve_named", { name }), onclick: () => decide("approve", [id]) }, t("lessons.approve")),
      h("button", { type: "button", class: "refuse", "aria-label": t("lessons.refuse_named", { name }), onclick: () => decide("refuse", [id]) }, t("lessons.refuse"))),
    update: () => say(twice, shown.some((other) => other.id !== id && other.name === name) ? t("lessons.asked_twice") : ""),
  };
});

/** @param {JoinRequest[]} requests */
export function showRequests(requests) {
  shown = requests;
  part("requests").hidden = !requests.length;
  say(part("requests-title"), t("lessons.requests", { count: requests.length }));
  showRows(requests);
}

part("approve-all").addEventListener("click", () => decide("approve", shown.map(({ id }) => id)));
