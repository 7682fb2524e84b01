// A time axis with lanes of bars. The timelines of calls and of jobs are made of these.

import { drawing, set } from "../dom.js";

/** @typedef {{ lane: number, start_ms: number, ms: number }} Bar */

/**
 * Returns a path with the bars on an axis of `ms` milliseconds. Each covers at least the fraction `least` of the axis.
 * @param {Bar[]} bars
 * @param {number} ms
 * @param {number} least
 */
const outline = (bars, ms, least) => bars.map((bar) => {
  const width = Math.max(bar.ms - ms / 400, ms * least);
  return `M${bar.start_ms} ${bar.lane + 0.1}h${width}v.8h${-width}z`;
}).join("");

/** Creates a track. Its paths have the classes `idle`, `done` and `lost`, and screen readers skip it. */
export function track() {
  const element = set(drawing(""), "preserveAspectRatio", "none");
  const blank = element.firstChild;
  const [idle, done, lost] = ["idle", "done", "lost"].map((kind) => set(blank.cloneNode(), "class", kind));
  element.replaceChildren(idle, done, lost);
  return {
    element,
    /** @param {{ ms: number, lanes: number, finished: Bar[], unfinished: Bar[] }} content */
    draw({ ms, lanes, finished, unfinished }) {
      set(element, "viewBox", `0 0 ${ms} ${lanes}`);
      set(idle, "d", Array.from({ length: lanes }, (_, lane) => `M0 ${lane + 0.1}H${ms}v.8H0z`).join(""));
      set(done, "d", outline(finished, ms, 1 / 600));
      set(lost, "d", outline(unfinished, ms, 1 / 100));
    },
  };
}
