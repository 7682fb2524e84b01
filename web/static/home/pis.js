// Draws the Pis, and labels each with the pupil's programs that it runs.

import { h, list, say } from "../dom.js";
import { part } from "../lessons/parts.js";
import { t } from "../texts.js";

/** @typedef {{ name: string, board: string, phase: string }} Pi */
/** @typedef {import("./page.js").Program & { title: string }} Titled */
/** @typedef {Pi & { isOff: boolean, titles: string[] }} Entry */

/** @param {Entry} pi */
function picture({ name, board }) {
  const src = new URL(/zero/i.test(board) ? "../board-zero.svg" : "../board.svg", import.meta.url);
  const [labels, off] = [h("ul"), h("span", { class: "note" }, t("home.pi_off"))];
  const element = h("li", { id: `pi-${name}` }, h("img", { src, alt: "", width: 72, height: 48 }), h("span", null, name), off, labels);
  const showLabels = list(labels, String, (/** @type {string} */ title) => ({ element: h("li", { dir: "auto" }, title) }));
  return {
    element,
    update(/** @type {Entry} */ { isOff, titles }) {
      element.classList.toggle("mine", titles.length > 0);
      element.classList.toggle("off", isOff);
      off.hidden = !isOff;
      showLabels(titles);
    },
  };
}

const showPictures = list(part("my-pis"), (/** @type {Entry} */ { name }) => name, picture);

/**
 * @param {Pi[]} pis
 * @param {Titled[]} programs
 */
export function showPis(pis, programs) {
  const entries = pis.map((pi) => {
    const isOff = pi.phase === "down" || pi.phase === "joining";
    const here = programs.filter(({ placements }) => placements?.some(({ node, phase }) => node === pi.name && !["draining", "failing"].includes(phase)));
    return { ...pi, isOff, titles: isOff ? [] : here.map(({ title }) => title) };
  });
  showPictures(entries);
  say(part("pis-hint"), entries.some(({ titles }) => titles.length) ? t("home.pis_marked") : t("home.pis_idle"));
}
