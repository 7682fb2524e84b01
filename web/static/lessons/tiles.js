// The class at a glance: one tile per pupil, and a dialog with all of a pupil's functions.

import { $, h, list, say, set } from "../dom.js";
import { pageOf, paint, status } from "../format.js";
import { compare } from "../lists/sort.js";
import { steady } from "../lists/steady.js";
import { t } from "../texts.js";
import { STAGES, problemOf, progress, stageOf } from "./progress.js";

/** @typedef {import("./progress.js").Work} Work */
/** @typedef {import("./classes.js").Pupil & { namespace: string } & ReturnType<typeof progress>} Seat */

/** Images of functions with source code. */
export const RUNTIMES = ["bramble/python", "bramble/javascript", "bramble/shell"];

/** The number of functions that a tile names. */
const MOST_NAMED = 3;

const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ ($(id));
const dialog = /** @type {HTMLDialogElement} */ ($("pupil"));

/** @type {Seat[]} */
let seats = [];
/** The namespace of the pupil in the dialog. */
let opened = "";

/** @param {Work} fn */
const link = (fn) => h("a", { href: RUNTIMES.includes(fn.image) ? `${pageOf(fn)}/code` : pageOf(fn) }, fn.name);

/**
 * @param {HTMLElement} badge
 * @param {Work} fn
 */
function showStatus(badge, fn) {
  const [text, kind] = status(stageOf(fn) === "failing" ? "failing" : fn.status);
  set(say(badge, text), "class", `status ${kind}`);
}

const showWork = list(part("pupil-work"), (/** @type {Work} */ fn) => `${fn.namespace}/${fn.name}`, (/** @type {Work} */ fn) => {
  const [badge, problem] = [h("span"), h("p", { class: "problem" })];
  return {
    element: h("li", null, link(fn), " ", badge, problem),
    update(/** @type {Work} */ now) {
      showStatus(badge, now);
      say(problem, problemOf(now));
    },
  };
});

function showDialog() {
  const seat = seats.find(({ namespace }) => namespace === opened);
  if (!seat) return dialog.close();
  say(part("pupil-name"), seat.name);
  part("pupil-nothing").hidden = seat.work.length > 0;
  showWork([...seat.work].sort((a, b) => compare(a.name, b.name)));
}

/**
 * Returns the text that follows the functions on a tile.
 * @param {Seat} seat
 * @param {number} more The number of functions that the tile does not name.
 */
function noteOn({ stage, work }, more) {
  if (stage === "not_started") return work.length ? t("lessons.not_run") : t("lessons.nothing");
  if (stage === "working") return more ? `+${more}` : "";
  const others = work.slice(1).map((fn) => fn.name).join(", ");
  return `${problemOf(work[0])} ${others && t("lessons.also", { names: others })}`;
}

/** @param {Seat} seat */
function tile(seat) {
  const [badge, links, note] = [h("span"), h("span"), h("span")];
  const showLinks = list(links, (/** @type {Work} */ fn) => fn.name, (/** @type {Work} */ fn) => ({ element: link(fn) }));
  function open() {
    opened = seat.namespace;
    showDialog();
    dialog.showModal();
  }
  const name = h("button", { type: "button", "aria-haspopup": "dialog", title: seat.name, onclick: open }, h("bdi", null, seat.name));
  const element = paint(h("li", null, h("h3", null, name), badge, h("p", null, links, note)), { name: seat.name, pupil: seat });
  return {
    element,
    update(/** @type {Seat} */ now) {
      const { stage, work } = now;
      set(element, "data-stage", stage);
      // Longer states, such as "scaled to zero", need no attention and would crowd out the name.
      const telling = stage === "working" ? work.find((fn) => fn.status === "ready") : stage !== "not_started" && work[0];
      if (telling) showStatus(badge, telling);
      else say(badge, "");
      const problem = work.length ? problemOf(work[0]) : "";
      const named = work.slice(0, problem ? 1 : MOST_NAMED);
      showLinks(named);
      say(note, noteOn(now, work.length - named.length));
      set(name, "title", problem ? `${seat.name}: ${problem}` : seat.name);
    },
  };
}

const keyOf = (/** @type {Seat} */ seat) => seat.namespace;
const showTiles = list(part("pupils"), keyOf, tile);
const order = steady(part("pupils"), keyOf, () => showTiles(order.arrange(seats)));

/**
 * Shows the pupils of a lesson, with those who need help first.
 * @param {import("./classes.js").Lesson["pupils"]} pupils
 * @param {Work[]} functions
 */
export function showClass(pupils, functions) {
  seats = Object.entries(pupils)
    .map(([namespace, pupil]) => ({ namespace, ...pupil, ...progress(functions.filter((fn) => fn.namespace === namespace)) }))
    .sort((a, b) => STAGES.indexOf(a.stage) - STAGES.indexOf(b.stage) || compare(a.name, b.name));
  showTiles(order.arrange(seats));
  if (dialog.open) showDialog();

  const inTrouble = seats.filter(({ stage }) => stage === "failing" || stage === "stuck").length;
  say(part("joined"), t("lessons.joined", { count: seats.length }));
  say(part("need-help"), inTrouble ? t("lessons.need_help", { count: inTrouble }) : "");
  part("nobody").hidden = seats.length > 0;
}
