// An app's standby copy: setting it up, its age, and continuing from it.

import { send } from "../api.js";
import { h, notify, say } from "../dom.js";
import { attempt, follower } from "../form.js";
import { isStill } from "../live.js";
import { sure } from "../sure.js";
import { LANGUAGE, t } from "../texts.js";
import { chosenPlace, offerPlaces, placesOn } from "./choices.js";
import { byId, confirmFirst, submits } from "./view.js";

const relative = new Intl.RelativeTimeFormat(LANGUAGE);

/** Describes an age that the bramble measured, because its clock may differ from the browser's. @param {number} seconds */
export function ago(seconds) {
  if (seconds < 120) return relative.format(-seconds, "second");
  if (seconds < 7200) return relative.format(-Math.round(seconds / 60), "minute");
  return seconds < 172_800 ? relative.format(-Math.round(seconds / 3600), "hour") : relative.format(-Math.round(seconds / 86_400), "day");
}

/** @param {import("./model.js").Standby | undefined} standby */
function describe(standby) {
  if (!standby) return t("apps.standby_none");
  const { node, previous_node: previous, age_seconds: age } = standby;
  const pending = t("apps.standby_pending", { node });
  if (age === null) return pending;
  const made = t("apps.standby_age", { node: previous ?? node, ago: ago(age) });
  return previous ? `${made} ${pending}` : made;
}

/**
 * Sets up the form, and returns the function that updates it.
 * @param {string} path
 * @param {() => Promise<unknown>} refresh
 * @returns {(app: import("./model.js").App, disks: import("./model.js").Disks) => void}
 */
export function standbyForm(path, refresh) {
  const { place, minutes } = byId("standby").elements;
  const interval = follower(minutes, "value");
  submits(byId("standby"), async () => {
    await send("PUT", `${path}/standby`, { ...chosenPlace(place), every_minutes: minutes.valueAsNumber });
    notify(t("settings.saved"));
    await refresh();
  });
  sure(byId("end-standby"), t("apps.standby_end_sure"), () => attempt(async () => {
    await send("DELETE", `${path}/standby`);
    await refresh();
    place.focus();
  }));
  byId("recover").addEventListener("click", () => {
    const text = `${byId("rescue-age").textContent} ${t("apps.recover_warning")}`;
    confirmFirst({ title: t("apps.recover_title"), text, action: t("apps.recover") }, async () => {
      await send("POST", `${path}/recover`);
      await refresh();
    });
  });

  /** @type {string | undefined} */
  let shown;
  const risk = byId("standby-warning").appendChild(h("li", null));
  return ({ node, status, targets, standby, standby_warning: warning, transfer }, disks) => {
    const nodes = Object.keys(targets).filter((name) => !targets[name] || name === standby?.node);
    offerPlaces(place, placesOn(nodes, disks).filter((it) => it.node !== node));
    const current = standby && JSON.stringify({ node: standby.node, disk: standby.disk ?? undefined });
    if (current && current !== shown) place.value = current;
    shown = current;
    if (standby) interval.hear(String(standby.every_minutes));
    say(byId("standby-state"), `${describe(standby)} ${transfer?.is_move === false ? transfer.sentence.text : ""}`);
    say(byId("rescue-age"), describe(standby));
    say(risk, warning?.text);
    byId("standby-warning").hidden = !warning;
    byId("end-standby").hidden = !standby;
    const wait = standby?.wait_seconds;
    byId("recover").disabled = Boolean(wait);
    say(byId("rescue-wait"), wait ? t("recover.app_wait", { node, seconds: wait }) : "");
    // Without a leader, the banner offers the step that must come first.
    byId("rescue").hidden = isStill() || status !== "offline" || typeof standby?.age_seconds !== "number";
  };
}
