// The overview's list of apps, with failing ones first. It is loaded only for an admin of a bramble that has apps.

import { get } from "../api.js";
import { badge, pageOf } from "../apps/model.js";
import { byId, draw, poll } from "../apps/view.js";
import { h } from "../dom.js";
import { isStill } from "../live.js";
import { t } from "../texts.js";

/** The length of the list. */
const MOST = 5;

/** @param {import("../apps/model.js").App} app */
const rank = ({ status, warnings }) => (["failing", "offline"].includes(status) ? 0 : warnings.length ? 1 : 2);

/** @param {{ name: string, status: string, note: string, hasProblem: boolean }} app */
const entry = ({ name, status, note, hasProblem }) => h("li", null, h("a", { href: pageOf(name), title: note },
  h("b", null, name), badge(status), h("span", { class: hasProblem ? "note problem" : "note" }, note)));

export function watchApps() {
  const [entries, problem] = [h("ul", { class: "legend" }), h("p", { class: "problem small" })];
  const card = h("section", { id: "apps", class: "card", "aria-labelledby": "apps-title", hidden: true },
    h("div", { class: "line" }, h("h2", { id: "apps-title" }, t("apps.title")), h("a", { href: "/ui/apps" }, t("apps.show_all"))), entries, problem);
  byId("running").after(card);
  poll(async () => {
    // Only a leader knows their state, and the page already says that there is none.
    if (isStill() || "stale" in document.body.dataset) return;
    /** @type {import("../apps/model.js").Apps} */
    const { apps } = await get("/api/v1/apps");
    card.hidden = !apps.length;
    draw(entries, apps.sort((one, other) => rank(one) - rank(other)).slice(0, MOST).map((app) => (
      { name: app.name, status: app.status, note: (rank(app) === 1 ? app.warnings[0] : app.sentence).text, hasProblem: rank(app) < 2 })), entry);
  }, problem);
}
