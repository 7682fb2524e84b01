// The parts of a round in which the program ran on its own, with no job to share: the serial part in Amdahl's law.

import { h } from "./dom.js";
import { t } from "./texts.js";

/** @import { Job } from "./race-common.js" */

/** Shorter gaps between jobs may be only the delay of their reports. */
const SHORTEST_MS = 400;

/**
 * Returns a labelled bar for each such part.
 * @param {Job[]} jobs Oldest first.
 * @param {number} roundMs
 * @param {number} axisMs
 */
export function serialBars(jobs, roundMs, axisMs) {
  const gaps = [];
  let start = 0;
  for (const job of jobs) {
    gaps.push([start, job.offset]);
    start = Math.max(start, job.state === "running" ? roundMs : job.offset + job.ms);
  }
  return [...gaps, [start, roundMs]].filter(([from, to]) => to - from >= SHORTEST_MS).map(([from, to]) => {
    const bar = h("span", null, h("span", null, t("race.serial")));
    Object.assign(bar.style, { left: `${(from / axisMs) * 100}%`, width: `${((to - from) / axisMs) * 100}%` });
    return bar;
  });
}
