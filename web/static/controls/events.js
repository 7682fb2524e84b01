// The control for the bramble's events that trigger a function.

import { h } from "../dom.js";
import { collapsed, grouped } from "./fields.js";
import { annotation, settingsForm } from "./form.js";
import { t } from "../texts.js";

const GROUPS = [
  {
    title: t("triggers.node_events"),
    events: {
      "node.joined": t("triggers.on_node_joined"),
      "node.lost": t("triggers.on_node_lost"),
      "node.stopped": t("triggers.on_node_stopped"),
      "node.returned": t("triggers.on_node_returned"),
      "node.removed": t("triggers.on_node_removed"),
      "leader.changed": t("triggers.on_leader_changed"),
    },
  },
  {
    title: t("triggers.function_events"),
    events: {
      "function.deployed": t("triggers.on_function_deployed"),
      "function.removed": t("triggers.on_function_removed"),
      "function.failing": t("triggers.on_function_failing"),
      "function.recovered": t("triggers.on_function_recovered"),
      "replica.failed": t("triggers.on_replica_failed"),
      "call.failed": t("triggers.on_call_failed"),
    },
  },
  {
    title: t("triggers.other_events"),
    events: {
      "problem.began": t("triggers.on_problem_began"),
      "problem.ended": t("triggers.on_problem_ended"),
      "app.deployed": t("triggers.on_app_deployed"),
      "app.removed": t("triggers.on_app_removed"),
      "backup.saved": t("triggers.on_backup_saved"),
      "update.started": t("triggers.on_update_started"),
      "update.stopped": t("triggers.on_update_stopped"),
    },
  },
];

/** @param {string} pattern A name, or a prefix followed by `*`. @param {string} name */
const matches = (pattern, name) => (pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === pattern);

/** @param {HTMLElement} form @param {import("./form.js").Save} save */
export function eventsForm(form, save) {
  const sections = GROUPS.map(({ title, events }) => collapsed(title, h("div", null, Object.entries(events).map(([name, label]) =>
    h("div", { class: "event-choice" }, h("label", { class: "check" }, h("input", { type: "checkbox", value: name }), label), h("code", { class: "hint" }, name))))));
  sections[0].setAttribute("open", "");
  const boxes = sections.flatMap((section) => [...section.querySelectorAll("input")]);
  const control = annotation("bramble.events", {
    ...grouped(t("triggers.events"), sections),
    get: () => boxes.filter((box) => box.checked).map((box) => box.value).join(","),
    set(value) {
      const patterns = value.split(/[,\s]+/);
      for (const box of boxes) {
        box.checked = patterns.some((pattern) => matches(pattern, box.value));
        if (box.checked) box.closest("details")?.setAttribute("open", "");
      }
    },
  });
  return settingsForm(form, { controls: [control], content: [control.element], save });
}
