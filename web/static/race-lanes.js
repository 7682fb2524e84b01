// The race's timeline: a row per Pi, a lane per core, and a bar per attempt.

import { drawing, h, list, notify, say, set } from "./dom.js";
import { may, send } from "./api.js";
import { colourOf, part, pis, seconds } from "./race-common.js";
import { serialBars } from "./race-serial.js";
import { t } from "./texts.js";
import { track } from "./timeline/track.js";

/** @import { Job, Pi, Span } from "./race-common.js" */
/** @typedef {Pi & { spans: Span[], isCoordinator: boolean, serial: Node[], ms: number }} Row */

const PLUG = "M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4";
/** How long the bramble may take to notice that a plug was moved. */
const NOTICED_MS = 20_000;

const hasPlugs = "plugs" in document.body.dataset && may("change_nodes");

/** @param {Row} pi */
function row(pi) {
  const [tally, losses, role] = [h("span"), h("span", { class: "problem" }), h("span")];
  const [chart, serial] = [track(), h("span", { class: "serial" })];
  const plug = hasPlugs && h("button", { type: "button", class: "plug", onclick: movePlug }, drawing(PLUG));
  const element = h("li", { "data-pi": pi.name }, h("div", null, h("b", null, pi.name), h("p", null, tally, losses, role)), plug, chart.element, serial);
  /** What was done to the plug here, until the bramble notices. */
  let moved = { pulled: false, until: 0 };
  const isOff = () => (performance.now() < moved.until ? moved.pulled : pi.phase === "down");

  async function movePlug() {
    const pulled = !isOff();
    const refusal = await send("PUT", "/api/v1/plugs", { node: pi.name, pulled }).then(() => null, (error) => error);
    // The Pi that loses power may be the one that received the request.
    if (refusal && (refusal.status !== 0 || !pulled)) notify(refusal.message, "bad");
    else moved = { pulled, until: performance.now() + NOTICED_MS };
    update(pi);
  }

  /** @param {Row} now */
  function update(now) {
    pi = now;
    const { spans, ms } = pi;
    const lanes = Math.max(1, pi.cores, ...spans.map(({ lane }) => lane + 1));
    const [finished, unfinished] = [spans.filter(({ status }) => status), spans.filter(({ status }) => !status)];
    element.style.setProperty("--own", `rgb(${colourOf(pi.name)})`);
    element.classList.toggle("off", isOff());
    element.classList.toggle("coordinator", pi.isCoordinator);
    chart.draw({ ms, lanes, finished, unfinished });
    serial.style.setProperty("--lanes", String(lanes));
    serial.replaceChildren(...(pi.isCoordinator ? pi.serial : []));
    say(tally, t("race.item_count", { count: finished.length }));
    say(losses, unfinished.length ? t("race.lost_count", { count: unfinished.length }) : "");
    say(role, isOff() ? t("pi.down") : pi.isCoordinator ? t("race.coordinator") : "");
    set(role, "class", isOff() ? "status bad" : "status busy");
    if (plug) for (const name of ["title", "aria-label"]) set(plug, name, `${isOff() ? t("show.plug") : t("show.pull")}: ${pi.name}`);
  }
  return { element, update };
}

const showRows = list(part("lanes"), (/** @type {Row} */ pi) => pi.name, row);

/**
 * Draws the jobs of one round, on an axis that covers at least `longest` milliseconds.
 * @param {Job[]} jobs
 * @param {number} roundMs
 * @param {number} longest
 */
export function showLanes(jobs, roundMs, longest) {
  const step = longest > 4000 ? 2000 : longest > 1000 ? 1000 : 200;
  const ms = Math.ceil((longest || 4000) / step) * step;
  const all = jobs.flatMap(({ spans, offset }) => spans.map((span) => ({ ...span, start_ms: span.start_ms + offset })));
  const serial = serialBars(jobs, roundMs, ms);
  showRows(pis.map((pi) => ({ ...pi, ms, serial, spans: all.filter(({ node }) => node === pi.name), isCoordinator: pi.name === jobs[0]?.coordinator })));
  part("losses").hidden = all.every(({ status }) => status);
  part("axis").replaceChildren(...[0, ms / 2, ms].map((tick) => h("span", null, seconds(tick))));
}
