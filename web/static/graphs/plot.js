// A line graph over time, with labelled axes. The pointer or the arrow keys show the values at any moment.

import { drawing, h, say, set, useStyles } from "../dom.js";
import { LANGUAGE, t } from "../texts.js";
import { axisTop, pathOf } from "./scale.js";

useStyles("graphs/plot.css");

/** @type {Record<string, number>} */
const KEY_STEPS = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1, Home: -Infinity, End: Infinity };

/**
 * @param {object} options
 * @param {string} options.title
 * @param {string[]} options.names One for each line.
 * @param {(value: number) => string} options.format Writes a value with its unit.
 * @param {number} options.least The smallest top of the y axis.
 */
export function plot({ title, names, format, least }) {
  const lines = names.map(() => set(drawing(""), "preserveAspectRatio", "none"));
  const [yLabels, xLabels] = [[h("span"), h("span"), h("span")], [h("span"), h("span")]];
  const [tip, cursor] = [h("div", { class: "tip", hidden: true }), h("div", { class: "cursor", hidden: true })];
  const area = h("div", { class: "plot", role: "slider", tabindex: 0, "aria-label": title, "aria-valuemin": 0 }, lines, cursor, tip);
  const element = h("div", { class: "chart" },
    h("div", { class: "y-axis", "aria-hidden": "true" }, yLabels),
    area,
    h("div", { class: "x-axis", "aria-hidden": "true" }, xLabels, h("span", null, t("graphs.now"))));

  /** @type {(number | null)[][]} */
  let series = names.map(() => [null]);
  /** The time of the last sample, and the interval between samples, in milliseconds. */
  let [end, every] = [0, 0];
  /** The selected sample. @type {number | null} */
  let selected = null;

  const last = () => series[0].length - 1;
  /** @type {(at: number, timeStyle: "short" | "medium") => string} */
  const time = (at, timeStyle) => new Date(end - (last() - at) * every).toLocaleTimeString(LANGUAGE, { timeStyle });

  /** @param {number | null} index */
  function select(index) {
    selected = index === null ? null : Math.max(0, Math.min(last(), index));
    const at = selected ?? last();
    const values = series.map(({ [at]: value }, line) => `${names[line]}: ${value === null ? t("graphs.no_data") : format(value)}`);
    const text = [time(at, "medium"), ...values];
    set(set(set(area, "aria-valuemax", last()), "aria-valuenow", at), "aria-valuetext", text.join(", "));
    say(tip, text.join("\n")).hidden = cursor.hidden = selected === null;
    tip.classList.toggle("left", at > last() / 2);
    cursor.style.left = `${(100 * at) / Math.max(1, last())}%`;
  }

  /** @param {PointerEvent} event */
  function point({ clientX }) {
    const { left, width } = area.getBoundingClientRect();
    select(Math.round(((clientX - left) / width) * last()));
  }

  area.addEventListener("pointermove", point);
  area.addEventListener("pointerdown", point);
  // A finger leaves as soon as it is lifted, so its selection stays until the graph loses the focus.
  area.addEventListener("pointerleave", (/** @type {PointerEvent} */ event) => event.pointerType === "touch" || select(null));
  area.addEventListener("focus", () => select(selected ?? last()));
  area.addEventListener("blur", () => select(null));
  area.addEventListener("keydown", (/** @type {KeyboardEvent} */ event) => {
    if (event.key === "Escape") select(null);
    if (!(event.key in KEY_STEPS)) return;
    event.preventDefault();
    select((selected ?? last()) + KEY_STEPS[event.key]);
  });
  select(null);

  return {
    element,
    /**
     * @param {(number | null)[][]} values The samples of each line, oldest first. The last one is the current value.
     * @param {number} seconds The interval between samples.
     */
    show(values, seconds) {
      [series, end, every] = [values, Date.now(), seconds * 1000];
      const top = axisTop(Math.max(...values.flat().map(Number)), least);
      lines.forEach((svg, line) => set(svg.firstChild, "d", pathOf(values[line], top)));
      [top, top / 2, 0].forEach((value, place) => say(yLabels[place], format(value)));
      [0, last() / 2].forEach((at, place) => say(xLabels[place], time(at, "short")));
      select(selected);
    },
  };
}
