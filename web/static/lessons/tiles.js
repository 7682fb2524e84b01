// The class at a glance: one tile per pupil.

import { h, list, say, set } from "../dom.js";
import { paint } from "../format.js";
import { compare } from "../lists/sort.js";
import { steady } from "../lists/steady.js";
import { t } from "../texts.js";
import { part } from "./parts.js";
import { STAGES, checksOf, hasPassed, latest, outcomeOf, workOf } from "./progress.js";
import { addressOf, followPupil, openPupil } from "./pupil-dialog.js";

/** @typedef {import("./progress.js").Work} Work */
/** @typedef {import("./classes.js").Pupil & { namespace: string, work: Work[], last?: Work, stage: Work["stage"], task: string }} Seat */

/** @type {Seat[]} */
let seats = [];

/** @param {Seat} first */
function tile(first) {
  let seat = first;
  const [name, checks, link, note] = [h("bdi"), h("span"), h("a"), h("span")];
  const button = h("button", { type: "button", "aria-haspopup": "dialog", onclick: () => openPupil(seat) }, name);
  const line = h("p", null, " ", note);
  const element = h("li", { "data-namespace": seat.namespace }, h("h3", null, button), checks, line);
  return {
    element,
    update(/** @type {Seat} */ now) {
      seat = now;
      const { last, task, work } = now;
      set(paint(element, { name: now.name, pupil: now }), "data-stage", now.stage);
      say(name, now.name);

      const copy = work.find((fn) => fn.name === task);
      say(checks, copy ? checksOf(copy) || t("lessons.not_checked") : "").hidden = !copy;
      set(checks, "class", hasPassed(copy) ? "checks passed" : copy?.checks ? "checks" : "checks faint");

      set(say(link, last?.name), "href", last && addressOf(last));
      if (!last) link.remove();
      else if (!link.parentNode) line.prepend(link);
      say(note, last ? outcomeOf(last) : t("lessons.nothing"));
      set(button, "title", `${now.name}: ${last?.name ?? ""} ${note.textContent}`);
    },
  };
}

const keyOf = (/** @type {Seat} */ seat) => seat.namespace;
const showTiles = list(part("pupils"), keyOf, tile);
const order = steady(part("pupils"), keyOf, () => showTiles(order.arrange(seats)));

/**
 * Shows the pupils of a class, starting with those whose programs need attention.
 * @param {import("./classes.js").Lesson} lesson
 * @param {import("./progress.js").Summary[]} functions
 * @param {import("./progress.js").Results} results
 * @param {string} task The short name of the task whose checks are shown.
 */
export function showClass(lesson, functions, results, task) {
  seats = Object.entries(lesson.pupils).map(([namespace, pupil]) => {
    const work = workOf(lesson, namespace, functions, results);
    const last = latest(work);
    return { ...pupil, namespace, work, last, task, stage: last?.stage ?? "not_started" };
  }).sort((a, b) => STAGES.indexOf(a.stage) - STAGES.indexOf(b.stage) || compare(a.name, b.name));
  showTiles(order.arrange(seats));
  followPupil(seats);

  const problems = seats.filter(({ stage }) => stage === "failing" || stage === "stuck").length;
  say(part("joined"), t("lessons.joined", { count: seats.length }));
  say(part("need-help"), problems ? t("lessons.need_help", { count: problems }) : "");
  part("nobody").hidden = seats.length > 0;
}
