// The bar that shows one Pi's load on the projector.

import { h, say } from "./dom.js";
import { t } from "./texts.js";

/** Rates are averaged over this many seconds, because Pis report only once a second. */
const SECONDS = 4;
/** The calls per second that fill a bar, unless a Pi is handling more. */
const FULL_RATE = 20;

/** @typedef {{ bar: HTMLElement, label: HTMLElement, calls: number | null, counts: { calls: number, at: number }[], rate: number }} Meter */

/** @type {Set<Meter>} */
const meters = new Set();

// Scenes arrive only when something changes, so they cannot bring a rate down to zero.
setInterval(() => {
  const at = performance.now() / 1000;
  for (const one of meters) {
    if (!one.bar.isConnected) meters.delete(one);
    const { calls } = one;
    // A Pi's count drops when it loses a replica.
    one.counts = calls === null ? [] : [...one.counts.slice(-SECONDS).filter((old) => old.calls <= calls), { calls, at }];
    const [first] = one.counts;
    one.rate = calls !== null && first.at < at ? (calls - first.calls) / (at - first.at) : 0;
  }
  const full = Math.max(FULL_RATE, ...[...meters].map(({ rate }) => rate));
  for (const { bar, label, rate } of meters) {
    bar.style.transform = `scaleX(${rate / full})`;
    say(label, t("show.rate", { count: Math.round(rate) }));
  }
}, 1000);

/** Creates the bar of one Pi. */
export function meter() {
  const [bar, label, cpu] = [h("i"), h("b", null, t("show.rate", { count: 0 })), h("span")];
  /** @type {Meter} */
  const own = { bar, label, calls: null, counts: [], rate: 0 };
  meters.add(own);
  return {
    element: h("p", { class: "pi-load" }, h("span", { class: "track" }, bar), label, " ", cpu),
    /** @param {{ calls: number | null, cpu_percent?: number }} pi */
    update({ calls, cpu_percent: percent }) {
      own.calls = calls;
      say(cpu, percent === undefined ? "" : t("show.cpu", { percent }));
    },
  };
}
