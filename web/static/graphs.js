// The last hour of a function or a node: a small graph for each thing that was measured, with the numbers in words.

import { drawing, h, say, set } from "./dom.js";
import { get } from "./api.js";
import { count, milliseconds, rate } from "./format.js";
import { LANGUAGE, t } from "./texts.js";

const percent = (value) => `${count(value)} %`;
const load = (value) => value.toLocaleString(LANGUAGE, { minimumFractionDigits: 2, maximumFractionDigits: 2 });

/** What is drawn: a title, how numbers are written, and a line for each of these fields of a sample, with its name. */
export const FUNCTION = [
  [t("graphs.calls"), rate, { rate: t("graphs.all"), error_rate: t("graphs.failed") }],
  [t("graphs.duration"), milliseconds, { median_ms: t("graphs.median"), p95_ms: t("graphs.p95") }],
  [t("graphs.replicas"), count, { ready: t("graphs.ready"), wanted: t("graphs.wanted") }],
];
export const NODE = [
  [t("graphs.load"), load, { load: t("graphs.now") }],
  [t("graphs.memory"), percent, { memory_percent: t("graphs.now") }],
  [t("graphs.temperature"), (value) => `${Math.round(value)} °C`, { temperature_c: t("graphs.now") }],
  [t("graphs.replicas"), count, { replicas: t("graphs.now") }],
];

/** A path in a drawing of 24 by 24, the newest value at its right; a missing one leaves a gap, and one alone is a short dash. */
export function line(values, top) {
  const step = 24 / Math.max(1, values.length - 1);
  return values.map((value, at) => {
    if (value === null) return "";
    const point = `${(24 - (values.length - 1 - at) * step).toFixed(2)} ${(24 - (24 * value) / top).toFixed(2)}`;
    return (values[at - 1] ?? null) === null ? `M${point}m-.3 0h.3` : `L${point}`;
  }).join("");
}

function graph([title, words, fields]) {
  const lines = Object.entries(fields).map(([field, name]) => ({ field, name, value: h("span", { class: "key" }), svg: set(drawing(""), "preserveAspectRatio", "none") }));
  const [most, from] = [h("span", { class: "faint" }), h("span")];
  const element = h("figure", null,
    h("figcaption", null, h("b", null, title), lines.map(({ value }) => value), most),
    h("div", { class: "plot" }, lines.map(({ svg }) => svg)),
    h("div", { class: "axis" }, from, h("span", null, t("graphs.now"))));
  return {
    element,
    show(samples, began) {
      const all = lines.map(({ field }) => samples.map((sample) => sample?.[field] ?? null));
      const top = Math.max(...all.flat());
      element.hidden = all.flat().every((value) => value === null);
      lines.forEach(({ name, value, svg }, at) => {
        const last = all[at].at(-1);
        say(value, `${name} ${last === null ? "–" : words(last)}`);
        set(svg.firstChild, "d", line(all[at], top || 1));
      });
      say(most, t("graphs.peak", { value: words(top) }));
      say(from, began);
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
      const began = new Date(Date.now() - samples.length * every * 1000);
      for (const { show } of all) show(samples, began.toLocaleTimeString(LANGUAGE, { hour: "2-digit", minute: "2-digit" }));
      place.hidden = false;
    } catch {
      // What was drawn stays until the next look.
    }
  };
}
