// Pupils who are waiting for the teacher to let them in.

import { get, send } from "../api.js";
import { h, list, say } from "../dom.js";
import { attempt } from "../form.js";
import { t } from "../texts.js";
import { classPath, part } from "./parts.js";

/** @typedef {{ id: string, name: string, reason?: string, device?: string, symbol?: string }} JoinRequest */

/** @type {Record<string, string>} */
const REASONS = {
  new_device: t("lessons.reason_new_device"),
  no_pictures: t("lessons.reason_no_pictures"),
  new_name: t("lessons.reason_new_name"),
};

/** @type {JoinRequest[]} */
let shown = [];

/** @param {JoinRequest} request */
const isDisputed = ({ id, name }) => shown.some((other) => other.id !== id && other.name.toLowerCase() === name.toLowerCase());

/**
 * Decides only on requests that the teacher has seen.
 * @param {"approve" | "approve?skip_disputed=true" | "refuse"} decision
 * @param {string[]} ids
 */
const decide = (decision, ids) => attempt(async () => {
  await send("POST", classPath(`/requests/${decision}`), { ids });
  showRequests(await get(classPath("/requests")));
});

const showRows = list(part("request-list"), (/** @type {JoinRequest} */ { id }) => id, (/** @type {JoinRequest} */ { id, name, reason = "new_device", device = "" }) => {
  const [browser, system] = device.split(" on ");
  const twice = h("span", { class: "status warn" });
  const symbol = h("b", { id: `symbol-${id}`, class: "symbol" });
  return {
    element: h("li", null, symbol,
      h("span", null, h("b", null, h("bdi", null, name)), " ", twice, h("span", { class: "note" }, REASONS[reason], " · ", system ? t("people.client", { browser, system }) : browser)),
      h("button", { type: "button", class: "approve", "aria-describedby": symbol.id, "aria-label": t("lessons.approve_named", { name }), onclick: () => decide("approve", [id]) }, t("lessons.approve")),
      h("button", { type: "button", class: "refuse", "aria-describedby": symbol.id, "aria-label": t("lessons.refuse_named", { name }), onclick: () => decide("refuse", [id]) }, t("lessons.refuse"))),
    update(/** @type {JoinRequest} */ request) {
      say(symbol, request.symbol);
      say(twice, isDisputed(request) ? t("lessons.asked_twice") : "");
    },
  };
});

/** @param {JoinRequest[]} requests */
export function showRequests(requests) {
  shown = requests;
  part("requests").hidden = !requests.length;
  say(part("requests-title"), t("lessons.requests", { count: requests.length }));
  part("disputed").hidden = !requests.some(isDisputed);
  part("in-person").hidden = !requests.some(({ reason }) => reason === "no_pictures");
  showRows(requests);
}

part("approve-all").addEventListener("click", () => decide("approve?skip_disputed=true", shown.filter((request) => !isDisputed(request)).map(({ id }) => id)));
