// Shows a replacement's current step. The bramble decides which step that is, so any browser can resume it.

import { get, send } from "../api.js";
import { byId, confirmFirst, draw, poll, submits } from "../apps/view.js";
import { chosenPassphrase, downloadBackup } from "../backup/transfer.js";
import { h, list, say, sayWithCode, set, withCode } from "../dom.js";
import { t } from "../texts.js";
import { action } from "./action.js";
import { appCard } from "./apps.js";
import { showCandidates } from "./candidates.js";
import { hasStarted, pathOfReplacement } from "./model.js";

/** @typedef {import("./model.js").Replacement} Replacement */
/** @typedef {import("./model.js").App} App */

/** The titles of the steps, in order. @type {Record<string, string>} */
const STEPS = {
  start: t("replace.step_start"),
  rescue: t("replace.step_rescue"),
  switch_off: t("replace.step_switch_off"),
  adopt: t("replace.step_adopt"),
  restore: t("replace.step_restore"),
  check: t("replace.step_check"),
  done: t("replace.step_done"),
};

/**
 * Adds the buttons, and returns each with the condition under which it is shown.
 * @param {string} name
 * @param {() => Promise<unknown>} refresh
 */
function addButtons(name, refresh) {
  const nodePath = `/api/v1/nodes/${encodeURIComponent(name)}`;
  const start = () => send("POST", pathOfReplacement(name)).then(refresh);
  const close = () => send("DELETE", pathOfReplacement(name)).then(() => location.assign("/ui/"));
  const shutDown = () => send("POST", `${nodePath}/power`, { action: "shutdown" }).then(() => say(byId("shutting-down"), t("replace.shutting_down", { name })));
  const remove = () => send("DELETE", nodePath).then(refresh);
  /** @type {(label: string, text: string, act: () => Promise<unknown>) => HTMLElement} */
  const askFirst = (label, text, act) => action(label, () => confirmFirst({ title: label, text, action: label }, act));

  /** @type {[HTMLElement, (replacement: Replacement) => boolean][]} */
  const buttons = [
    [action(t("replace.start"), start, "primary"), ({ step }) => step === "start"],
    [action(t("pi.shut_down"), shutDown, "primary"), ({ step }) => step === "switch_off"],
    [action(t("replace.finish"), close, "primary"), ({ step }) => step === "done"],
    [askFirst(t("replace.shut_down_anyway"), t("replace.shut_down_warning"), shutDown), ({ step }) => step === "rescue"],
    [askFirst(t("replace.no_card"), t("replace.no_card_warning", { name }), remove), (now) => now.step === "adopt" && now.is_member],
    [askFirst(t("replace.stop"), t("replace.stop_warning"), close), (now) => hasStarted(now) && now.step !== "done"],
  ];
  byId("buttons").append(...buttons.map(([button]) => button));
  return buttons;
}

/** @param {Replacement} replacement */
function showStep({ step, sentence, warnings, apps, is_member: isMember }) {
  const steps = Object.keys(STEPS).map((key) => ({ title: STEPS[key], isCurrent: key === step }));
  draw(byId("steps"), step in STEPS ? steps : [], ({ title, isCurrent }) => h("li", { "aria-current": isCurrent && "step" }, title));
  say(byId("step-title"), STEPS[step] ?? t("replace.next"));
  sayWithCode(byId("instructions"), sentence.text);
  draw(byId("warnings"), warnings, ({ text }) => h("li", null, h("span", null, withCode(text))));
  byId("without-card").hidden = step !== "adopt" || isMember;
  const hasReadableData = apps.some(({ status }) => ["movable", "stuck"].includes(status));
  byId("back-up").hidden = !hasReadableData && !["only_node", "switch_off"].includes(step);
  for (const part of document.querySelectorAll("[data-steps]")) set(part, "hidden", !part.getAttribute("data-steps")?.split(" ").includes(step));
}

/** @param {Replacement} replacement */
function showContents({ board, devices, apps, functions }) {
  say(byId("board"), board);
  say(byId("devices"), devices.length ? t("replace.devices", { devices: devices.join(", ") }) : "");
  byId("no-apps").hidden = apps.length > 0;
  const ready = functions.filter((fn) => fn.ready).length;
  say(byId("function-count"), functions.length ? t("replace.functions_ready", { some: ready, all: functions.length }) : t("replace.no_functions"));
  draw(byId("functions"), functions, (fn) => h("li", null, fn.name, " ",
    h("span", { class: `status ${fn.ready ? "good" : "warn"}` }, fn.ready ? t("format.ready") : t("format.waiting"))));
}

/** Guides the admin through replacing a Pi. @param {string} name */
export function guide(name) {
  say(byId("heading"), t("replace.heading", { name }));
  /** @type {string | undefined} */
  let shownStep;
  const refresh = poll(look, byId("problem"));
  const buttons = addButtons(name, refresh);
  const showApps = list(byId("affected-apps"), (/** @type {App} */ app) => app.name, (/** @type {App} */ app) => appCard(app, refresh));

  async function look() {
    /** @type {Replacement} */
    const replacement = await get(pathOfReplacement(name));
    const isTyping = document.activeElement?.matches("input");
    byId("replacement").hidden = false;
    showStep(replacement);
    showContents(replacement);
    showCandidates(replacement, refresh);
    showApps(replacement.apps.map((app) => ({ ...app, replacement })));
    for (const [button, isShown] of buttons) button.hidden = !isShown(replacement);
    // The focused button may have disappeared with the previous step.
    if (shownStep && shownStep !== replacement.step && !isTyping) byId("step-title").focus({ preventScroll: true });
    shownStep = replacement.step;
  }

  const form = byId("back-up");
  submits(form, async () => {
    await downloadBackup({ passphrase: chosenPassphrase(form.elements), skip_unavailable_apps: true }, byId("omitted"));
    form.reset();
  });
}
