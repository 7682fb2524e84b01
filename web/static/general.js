// Settings of one line each: the portal's name, the time zone, and when functions sleep.

import { $, h, say } from "./dom.js";
import { get, send } from "./api.js";
import "./local-name.js";
import { setClocks } from "./clock.js";
import { attempt } from "./form.js";
import { loads, saves } from "./setting.js";
import { LANGUAGE, t } from "./texts.js";

const option = (value, words) => h("option", { value }, words);

function portalName(form) {
  const path = "/api/v1/name";
  const brand = document.querySelector(".brand");
  async function look() {
    const { name, usual } = await get(path);
    form.elements.called.value = name ?? "";
    form.elements.called.placeholder = usual;
    const shown = name ?? usual;
    say(brand.querySelector("span"), shown);
    brand.setAttribute("aria-label", shown);
    document.title = `${$("heading").textContent} · ${shown}`;
  }
  saves(form, ({ called }) => send("PUT", path, { name: called.value }), look);
  loads(form, look);
}

function timeZone(form) {
  const path = "/api/v1/time-zone";
  const own = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const written = (zone) => zone.replaceAll("_", " ");
  const select = form.elements.zone;
  async function look() {
    const { zone, usual, now } = await get(path);
    const zones = new Set([...Intl.supportedValuesOf?.("timeZone") ?? [], "UTC", own, zone ?? own].sort());
    select.replaceChildren(option("", t("settings.usual_zone", { zone: written(usual) })), ...[...zones].map((one) => option(one, written(one))));
    select.value = zone ?? "";
    // Read and written in the same zone, it stays the bramble's time.
    const time = new Date(`${now.replace(" ", "T")}Z`).toLocaleString(LANGUAGE, { dateStyle: "medium", timeStyle: "short", timeZone: "UTC" });
    say($("zone-now"), t("settings.now", { time }));
    const isOwn = (zone ?? usual).replace("Etc/", "") === own;
    if (isOwn && document.activeElement === $("own-zone")) select.focus();
    say($("own-zone"), t("settings.own_zone", { zone: written(own) })).hidden = isOwn;
  }
  $("own-zone").addEventListener("click", () => {
    select.value = own;
    form.requestSubmit();
  });
  $("set-clocks").addEventListener("click", async () => {
    await setClocks();
    await attempt(look);
  });
  saves(form, ({ zone }) => send("PUT", path, { zone: zone.value || undefined }), look);
  loads(form, look);
}

function sleep(form) {
  const path = "/api/v1/sleep";
  const choices = [300, 900, 1800, 3600, 4 * 3600, 24 * 3600];
  function after(seconds) {
    const [unit, size] = [["hour", 3600], ["minute", 60], ["second", 1]].find(([, size]) => seconds % size === 0);
    const time = (seconds / size).toLocaleString(LANGUAGE, { style: "unit", unit, unitDisplay: "long" });
    return option(seconds, t("settings.after", { time }));
  }
  async function look() {
    const { after_seconds: now } = await get(path);
    const all = new Set([...choices, now ?? choices[0]].sort((a, b) => a - b));
    form.elements.after.replaceChildren(option("", t("settings.never")), ...[...all].map(after));
    form.elements.after.value = now ?? "";
  }
  saves(form, (fields) => send("PUT", path, { after_seconds: Number(fields.after.value) || undefined }));
  loads(form, look);
}

portalName($("portal-name"));
timeZone($("time-zone"));
sleep($("sleep-form"));
