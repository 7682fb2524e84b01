// Pis that wait to be admitted, on the overview.

import { $, h, list, say, set } from "./dom.js";
import { send } from "./api.js";
import { bytes } from "./format.js";
import { on } from "./live.js";
import { t } from "./texts.js";

/** Sends a decision about a waiting Pi, and shows any error. `old` names the Pi that it would replace. */
async function decide(path, body, old) {
  const problem = $("waiting-problem");
  problem.hidden = true;
  try {
    if (old && await (await import("./replace/model.js")).guideIfNeeded(old)) return;
    await send("POST", path, body);
  } catch (refusal) {
    say(problem, refusal.message);
    problem.hidden = false;
  }
}

function knocker(node) {
  const change = { "data-needs": "change_nodes" };
  const admit = h("button", { ...change, class: "primary", onclick: () => decide(`/api/v1/waiting/${node.id}/admit`) }, t("overview.admit"));
  let old;
  const replace = h("button", { ...change, class: "primary", onclick: () => decide(`/api/v1/waiting/${node.id}/replace`, undefined, old) });
  const refuse = h("button", { ...change, onclick: () => decide(`/api/v1/waiting/${node.id}/refuse`), "aria-label": t("overview.refuse_pi", { name: node.name }) }, t("overview.refuse"));
  let identifies = false;
  const identify = h("button", { ...change, class: "identify", onclick: () => decide(`/api/v1/waiting/${node.id}/identify`, { seconds: identifies ? 0 : 60 }) });
  const about = h("span", { class: "faint" });
  const element = h("li", { class: "knocker" }, h("b", null, node.name), h("code", { class: "fingerprint" }, node.fingerprint), about, identify, replace, admit, refuse);
  return {
    element,
    update(now) {
      const notes = [now.board.replace("Raspberry ", ""), bytes(now.memory_bytes), now.address];
      if (now.removed) notes.push(t("overview.was_removed"));
      if (now.replaces) notes.push(t("overview.new_card", { name: now.replaces }));
      identifies = now.identifies;
      identify.hidden = now.removed;
      set(say(identify, identifies ? t("pi.stop") : t("pi.identify")), "aria-label", identifies ? t("pi.stop_identifying", { name: node.name }) : t("pi.identify_pi", { name: node.name }));
      old = now.replaces;
      replace.hidden = !now.replaces;
      say(replace, t("overview.admit_as", { name: now.replaces }));
      set(say(admit, now.replaces ? t("overview.admit_as_new") : t("overview.admit")), "aria-label", now.replaces ? null : t("overview.admit_pi", { name: node.name }));
      say(about, notes.join(" · "));
    },
  };
}

const showWaiting = list($("waiting-list"), (node) => `${node.id} ${node.fingerprint}`, knocker);
/** The Pis that "Admit all" offers. Those that were removed must be admitted individually. */
let newcomers = [];
$("admit-all").addEventListener("click", async () => {
  const listed = newcomers;
  (await import("./admit-all.js")).confirmAdmission(listed);
});

on("waiting", (data) => {
  $("waiting").hidden = data.length === 0;
  newcomers = data.filter((node) => !node.removed);
  $("waiting-all").hidden = newcomers.length === 0 || data.length < 2;
  showWaiting(data);
});
