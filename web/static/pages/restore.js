// Guides an admin from a new bramble and a backup file to running apps and functions.

import "../shell.js";
import { get, may } from "../api.js";
import { badge, pageOf } from "../apps/model.js";
import { byId, draw, poll } from "../apps/view.js";
import { restoreForm } from "../backup/form.js";
import { h, say, withCode } from "../dom.js";
import { on } from "../live.js";
import { t } from "../texts.js";

/** @param {Pick<import("../apps/model.js").App, "name" | "status" | "sentence">} app */
const row = ({ name, status, sentence }) => h("li", null, h("div", { class: "who" },
  h("span", { class: "name" }, h("a", { href: pageOf(name) }, name), badge(status)),
  h("span", { class: "faint" }, withCode(sentence.text))));

async function showApps() {
  /** @type {import("../apps/model.js").Apps} */
  const { apps } = await get("/api/v1/apps");
  draw(byId("restored-apps"), apps.map(({ name, status, sentence }) => ({ name, status, sentence })), row);
  say(byId("app-count"), t("restore.apps_running", { some: apps.filter((app) => app.status === "running").length, all: apps.length }));
}

if (may("change_nodes")) {
  byId("upload").append(restoreForm("/api/v1/restore", poll(showApps, byId("problem"))).form);
  on("nodes", (/** @type {{ name: string }[]} */ nodes) => {
    say(byId("members"), t("add_pi.members", { count: nodes.length, names: nodes.map((node) => node.name).join(", ") }));
  });
  on("functions", (/** @type {{ status: string }[]} */ functions) => {
    const ready = functions.filter(({ status }) => ["ready", "scaled_to_zero"].includes(status));
    say(byId("function-count"), t("replace.functions_ready", { some: ready.length, all: functions.length }));
  });
}
