// Sets the clocks of all Pis to this device's time, and lists the result for each Pi.

import { h, notify } from "./dom.js";
import { json, send } from "./api.js";
import { attempt } from "./form.js";
import { t } from "./texts.js";

/** The outcomes that need no further action. */
const FINE = ["set", "synchronised", "virtual"];

let isBusy = false;

/** Sends the time, and shows the results in the page's `#clock-results`. */
export async function setClocks() {
  const status = document.getElementById("clock-results");
  if (isBusy || !status) return;
  isBusy = true;
  status.replaceChildren(t("settings.clocks_setting"));
  /** @type {{ outcome: string, text: string }[]} */
  let results = [];
  await attempt(async () => {
    results = await json(await send("PUT", "/api/v1/clock", { time: new Date().toISOString() }));
  }).finally(() => {
    isBusy = false;
    status.replaceChildren(...results.map(({ outcome, text }) => h("p", { class: FINE.includes(outcome) ? "hint" : "problem" }, text)));
  });
  if (results.some(({ outcome }) => !FINE.includes(outcome))) notify(t("settings.clocks_incomplete"), "bad");
  else if (results.some(({ outcome }) => outcome === "set")) notify(t("settings.clocks_set"));
}
