// The last hour of a function or a node: a small graph for each thing that was measured, with the numbers in words.

import { h, say } from "./dom.js";
import { get } from "./api.js";
import { count, milliseconds, rate } from "./format.js";
import { plot } from "./graphs/plot.js";
import { LANGUAGE, t } from "./texts.js";

const percent = (value) => `${count(Math.round(value))} %`;

/** The history caps durations at this value. */
const LONGEST_MS = 10_000;

const inSeconds = new Intl.NumberFormat(LANGUAGE, { maximumSignificantDigits: 2 });

/** Writes a duration in the unit that suits the graph's `peak`. */
export function duration(ms, peak) {
  if (peak < 1000) return milliseconds(ms);
  const time = `${inSeconds.format(ms / 1000)} s`;
  return Math.min(ms, peak) >= LONGEST_MS ? t("graphs.over", { time }) : time;
}

/** A graph spans the shortest of these periods that holds its samples. */
const SPANS_SECONDS = [240, 600, 1800, 3600];

/** Each graph's title, its format for values, the smallest top of its y axis, and the name of each field that gets a line. */
export const FUNCTION = [
  [t("graphs.calls"), rate, 1, { rate: t("graphs.all"), error_rate: t("graphs.failed") }],
  [t("graphs.duration"), duration, 20, { median_ms: t("graphs.median"), p95_ms: t("graphs.p95") }],
  [t("graphs.replicas"), count, 2, { ready: t("graphs.ready"), wanted: t("graphs.wanted") }],
];
export const forNode = ({ cores }) => [
  [t("graphs.load"), (load) => percent((100 * load) / Math.max(1, cores)), Math.max(1, cores), { load: t("graphs.all_cores") }],
  [t("graphs.memory"), percent, 100, { memory_percent: t("graphs.used") }],
  [t("graphs.temperature"), (value) => `${Math.round(value)} °C`, 80, { temperature_c: t("graphs.processor") }],
  [t("graphs.replicas"), count, 2, { replicas: t("graphs.on_this_pi") }],
];

function graph([title, write, least, fields]) {
  let highest = 0;
  const format = (value) => write(value, highest);
  const names = Object.values(fields);
  const keys = names.map(() => h("span", { class: "key" }));
  const peak = h("span", { class: "faint" });
  const chart = plot({ title, names, format, least });
  const element = h("figure", null, h("figcaption", null, h("b", null, title), keys, peak), chart.element);
  return {
    element,
    show(samples, every) {
      const all = Object.keys(fields).map((field) => samples.map((sample) => sample?.[field] ?? null));
      element.hidden = all.flat().every((value) => value === null);
      highest = Math.max(...all.flat());
      keys.forEach((key, at) => {
        const last = all[at].at(-1);
        say(key, last === null ? names[at] : `${names[at]} ${format(last)}`);
      });
      say(peak, t("graphs.peak", { value: format(highest) }));
      chart.show(all, every);
    },
  };
}

/** Draws in `place`; answers a function that looks at `path`, as often as there is something new. */
export function graphs(place, kinds) {
  const all = kinds.map(graph);
  place.append(...all.map(({ element }) => element));
  let next = 0;
  return async (path) => {
    if (Date.now() < next) return;
    next = Date.now() + 10_000;
    try {
      const { every_seconds: every, samples } = await get(`${path}/history`);
      if (samples.length === 0) return;
      const span = SPANS_SECONDS.find((seconds) => seconds / every >= samples.length) ?? 0;
      while (samples.length <= span / every) samples.unshift(null);
      for (const { show } of all) show(samples, every);
      place.hidden = false;
    } catch {
      // What was drawn stays until the next look.
    }
  };
}
