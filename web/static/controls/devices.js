// The control for the pins, buses and cameras that a function uses. It shows which Pis have and allow each device.

import { h, say } from "../dom.js";
import { pageOfPi } from "../format.js";
import { on } from "../live.js";
import { grouped, items } from "./fields.js";
import { annotation, settingsForm } from "./form.js";
import { parts, t } from "../texts.js";

/** @typedef {{ name: string, devices?: string[], devices_allowed?: string[] }} Pi */

const DEVICES = {
  gpio: t("controls.gpio"), i2c: t("controls.i2c"), spi: t("controls.spi"), camera: t("controls.camera"), serial: t("controls.serial"),
};
const MOST_LINKS = 3;

/** @param {Pi[]} pis */
function links(pis) {
  const named = pis.slice(0, MOST_LINKS).flatMap(({ name }, at) => [at ? ", " : "", h("a", { href: pageOfPi(name) }, name)]);
  return h("span", null, named, pis.length > MOST_LINKS && ` ${t("controls.and_more", { count: pis.length - MOST_LINKS })}`);
}

/** @param {Pi} pi @param {string} device */
const offers = (pi, device) => pi.devices?.includes(device) && pi.devices_allowed?.includes(device);

/** Describes where a device can be used. @param {string} device @param {Pi[]} pis */
function availability(device, pis) {
  const [present, allowed] = [pis.filter((pi) => pi.devices?.includes(device)), pis.filter((pi) => offers(pi, device))];
  if (allowed.length) return parts("controls.device_allowed", { pis: links(allowed) });
  return present.length ? parts("controls.device_not_allowed", { pis: links(present) }) : t("controls.device_missing");
}

/** @param {HTMLElement} form @param {import("./form.js").Save} save */
export function devicesForm(form, save) {
  const rows = Object.entries(DEVICES).map(([device, title]) => {
    const box = h("input", { type: "checkbox", value: device, "aria-describedby": `device-${device}` });
    const where = h("span", { class: "hint", id: `device-${device}` });
    return { device, box, where, element: h("div", { class: "device" }, h("label", { class: "check" }, box, title), where) };
  });
  const warning = h("p", { class: "control-note", role: "status" });
  /** @type {Pi[]} */
  let pis = [];
  const chosen = () => rows.filter(({ box }) => box.checked).map(({ device }) => device);
  const canRun = () => !chosen().length || pis.some((pi) => chosen().every((device) => offers(pi, device)));
  const update = () => say(warning, canRun() ? "" : t("controls.device_waits"));
  const control = annotation("bramble.devices", {
    ...grouped(t("controls.devices"), rows.map((one) => one.element)),
    get: () => chosen().join(","),
    set: (value) => rows.forEach(({ device, box }) => { box.checked = items(value.toLowerCase()).includes(device); }),
  });

  on("nodes", (/** @type {Pi[]} */ nodes) => {
    pis = nodes;
    for (const one of rows) {
      const next = h("span", null, availability(one.device, pis));
      // Replacing unchanged links would take the focus from them.
      if (next.textContent !== one.where.textContent) one.where.replaceChildren(next);
    }
    update();
  });
  return settingsForm(form, { controls: [control], content: [control.element, warning], save, update });
}
