// The basic inputs that a function's controls are built from.

import { h } from "../dom.js";
import { parseDuration } from "./duration.js";
import { t } from "../texts.js";

/**
 * An input for one setting. Its value is the setting's text, or an empty string for the default.
 * @typedef {object} Field
 * @property {string} title
 * @property {HTMLElement} element
 * @property {HTMLElement} problem Shows the error.
 * @property {() => string} get
 * @property {(value: string) => void} set
 * @property {() => string} [check] Returns an error that the server would not report, or an empty string.
 */

/** @typedef {string | Node | (string | Node)[] | null} Hint */

export const PLAIN = { autocomplete: "off", autocapitalize: "none", spellcheck: "false" };

let fields = 0;

/**
 * Adds a label, a hint and a place for errors to `input`. `beside` is a second input, such as a unit.
 * @param {string} title
 * @param {HTMLElement} input
 * @param {Hint} [hint]
 * @param {HTMLElement} [beside]
 */
export function labelled(title, input, hint, beside) {
  fields += 1;
  const id = `control-${fields}`;
  input.id = id;
  input.setAttribute("aria-describedby", `${id}-problem ${id}-hint`);
  const problem = h("span", { class: "problem", id: `${id}-problem`, role: "alert" });
  const label = input.matches("[type=checkbox]")
    ? h("label", { class: "check" }, input, title)
    : [h("label", { for: id }, title), beside ? h("div", { class: "with-unit" }, input, beside) : input];
  return { title, problem, element: h("div", { class: "field" }, label, problem, h("span", { class: "hint", id: `${id}-hint` }, hint)) };
}

/**
 * Groups several inputs under a legend, with a place for errors.
 * @param {string} title
 * @param {...(Node | Node[])} children
 */
export function grouped(title, ...children) {
  const problem = h("span", { class: "problem", role: "alert" });
  return { title, problem, element: h("fieldset", { class: "field group" }, h("legend", { class: "unseen" }, title), ...children, problem) };
}

/**
 * Splits a list at commas and line breaks.
 * @param {string} text
 */
export const items = (text) => text.split(/[,\n]/).map((item) => item.trim()).filter(Boolean);

/**
 * Creates a menu from pairs of value and label.
 * @param {string[][]} options
 * @param {object} [attributes]
 * @returns {HTMLSelectElement}
 */
export const menu = (options, attributes) => h("select", attributes, options.map(([value, label]) => h("option", { value }, label)));

/**
 * @param {string} title
 * @param {{ hint?: Hint, placeholder?: string, inputmode?: string }} [options]
 * @returns {Field}
 */
export function text(title, { hint, ...attributes } = {}) {
  const input = h("input", { ...PLAIN, ...attributes });
  return { ...labelled(title, input, hint), get: () => input.value.trim(), set: (value) => { input.value = value.trim(); } };
}

/**
 * @param {string} title
 * @param {string} placeholder The default.
 * @param {Hint} [hint]
 */
export const number = (title, placeholder, hint) => text(title, { placeholder, hint, inputmode: "decimal" });

/**
 * A menu. A stored value that it does not offer is added to it.
 * @param {string} title
 * @param {string[][]} options
 * @param {Hint} [hint]
 * @returns {Field}
 */
export function choice(title, options, hint) {
  const select = menu(options);
  return {
    ...labelled(title, select, hint),
    get: () => select.value,
    set(stored) {
      const value = stored.trim().replace(/^(true|false)$/i, (word) => word.toLowerCase());
      if (![...select.options].some((option) => option.value === value)) select.append(h("option", { value }, value));
      select.value = value;
    },
  };
}

/**
 * A checkbox that writes the value `on` or `off`. `isOn` interprets a stored value.
 * @param {string} title
 * @param {{ on: string, off: string, isOn: (value: string) => boolean, hint?: Hint }} options
 * @returns {Field}
 */
export function toggle(title, { on, off, isOn, hint }) {
  const box = h("input", { type: "checkbox" });
  return { ...labelled(title, box, hint), get: () => (box.checked ? on : off), set: (value) => { box.checked = isOn(value.trim()); } };
}

/**
 * An amount with a unit of time.
 * @param {string} title
 * @param {string} usual The default, such as `30s`. It may be just a unit.
 * @param {Hint} [hint]
 * @returns {Field}
 */
export function duration(title, usual, hint) {
  const input = h("input", { ...PLAIN, inputmode: "decimal", placeholder: usual.slice(0, -1) });
  const units = [["s", t("controls.seconds")], ["m", t("controls.minutes")], ["h", t("controls.hours")]];
  const unit = menu(units, { "aria-label": t("controls.unit_of", { title }) });
  const amount = () => input.value.trim().replace(",", ".");
  return {
    ...labelled(title, input, hint, unit),
    get: () => amount() && amount() + unit.value,
    check: () => (/^(\d*\.?\d+)?$/.test(amount()) ? "" : t("controls.not_a_number")),
    set(value) {
      const found = parseDuration(value);
      input.value = found ? String(found.amount) : value;
      unit.value = found?.unit ?? usual.slice(-1);
    },
  };
}

/**
 * Creates a collapsed section for rarely used fields.
 * @param {string} title
 * @param {...Node} children
 * @returns {HTMLElement}
 */
export const collapsed = (title, ...children) => h("details", null, h("summary", null, title), h("div", { class: "control-stack" }, children));

/**
 * Arranges fields side by side.
 * @param {...{ element: HTMLElement }} some
 * @returns {HTMLElement}
 */
export const row = (...some) => h("div", { class: "control-row" }, some.map((one) => one.element));
