// The pupils' names, which say nothing about their work and so may be seen by the whole class.

import { h, list, say } from "../dom.js";
import { paint } from "../format.js";
import { part } from "./parts.js";
import { openPupil } from "./pupil-dialog.js";

/** @typedef {import("./progress.js").Seat} Seat */

/**
 * Creates the button that opens a pupil's dialog.
 * @param {Seat} seat
 */
export function nameButton(seat) {
  const name = h("bdi");
  const element = h("button", { type: "button", class: "pupil", "aria-haspopup": "dialog", onclick: () => openPupil(seat) }, name);
  return {
    element,
    update(/** @type {Seat} */ now) {
      seat = now;
      paint(element, { name: now.name, pupil: now });
      say(name, now.name);
    },
  };
}

export const showNames = list(part("pupils"), (/** @type {Seat} */ seat) => seat.namespace, (/** @type {Seat} */ seat) => {
  const { element, update } = nameButton(seat);
  return { element: h("li", { "data-namespace": seat.namespace }, element), update };
});
