// The simulated GPIO pins of a run: a lamp for each output, and a button for each input.

import { h, list, say } from "../dom.js";
import { t } from "../texts.js";
import { holdButton } from "./hold.js";

/** @typedef {{ pin: number, mode: string, value: number, device?: unknown }} Pin */

const MAX_PINS = 64;
const MAX_NAME = 24;

/** @param {Pin} pin */
const labelOf = ({ pin, device }) => `${typeof device === "string" && device ? device.slice(0, MAX_NAME) : "GPIO"} ${pin}`;

/** @param {Pin} pin */
function lamp(pin) {
  const [light, state] = [h("span", { class: "lamp" }), h("span", { class: "level faint" })];
  return {
    element: h("li", { "data-pin": pin.pin }, light, labelOf(pin), " ", state),
    update(/** @type {Pin} */ { value }) {
      light.style.setProperty("--level", String(value));
      say(state, value <= 0 ? t("console.off") : value >= 1 ? t("console.on") : `${Math.round(value * 100)} %`);
    },
  };
}

/**
 * Returns a function that shows a `pins` event in `place`, without any invalid pins.
 * @param {HTMLElement} place
 * @param {(event: object) => void} send
 */
export function pins(place, send) {
  const rows = h("ul");
  place.append(h("legend", null, t("console.pins")), rows);
  const button = (/** @type {Pin} */ pin) => holdButton(labelOf(pin), (pressed) => send({ type: "press", pin: pin.pin, pressed }));
  const show = list(rows, (/** @type {Pin} */ pin) => `${pin.mode === "input"} ${labelOf(pin)}`,
    (/** @type {Pin} */ pin) => (pin.mode === "input" ? { element: h("li", { "data-pin": pin.pin }, button(pin)) } : lamp(pin)));

  return (/** @type {{ pins?: unknown }} */ event) => {
    if (!Array.isArray(event.pins)) return;
    const valid = event.pins.slice(0, MAX_PINS).filter((pin) => Number.isInteger(pin?.pin) && typeof pin.value === "number");
    show(valid);
    // The label stays after the pins are closed, so that nobody takes a short program's pins for real ones.
    place.hidden &&= valid.length === 0;
  };
}
