// The kinds of fields that the form of a function is made of.

import { h, set } from "./dom.js";
import { t } from "./texts.js";

const PLAIN = { autocomplete: "off", autocapitalize: "none", spellcheck: "false" };

let numbers = 0;
const id = (name) => `spec-${name.replaceAll(".", "-")}-${(numbers += 1)}`;

/** A labelled input with a hint and a place for what is wrong with it. */
export function field(name, title, hint, attributes = {}) {
  const own = id(name);
  const input = h("input", { id: own, name, ...PLAIN, ...attributes });
  const problem = h("span", { class: "problem", id: `${own}-problem` });
  const element = h("div", { class: "field" }, h("label", { for: own }, title), input, hint && h("span", { class: "hint", id: `${own}-hint` }, hint), problem);
  set(input, "aria-describedby", hint ? `${own}-hint ${own}-problem` : `${own}-problem`);
  return { name, title, element, input, problem, focus: () => input.focus() };
}

/** Rows of names, with values where `value` names them. */
export function rows(name, title, hint, key, value) {
  const problem = h("span", { class: "problem" });
  const body = h("div", { class: "pairs" });
  const add = h("button", { type: "button", class: "quiet", "aria-label": t("spec.add_to", { title }) }, t("spec.add"));
  const element = h("fieldset", { class: "field", "data-field": name }, h("legend", null, title), body, add, hint && h("span", { class: "hint" }, hint), problem);
  const make = (first = "", second = "") => {
    const one = h("input", { ...PLAIN, "aria-label": `${title}: ${key}`, placeholder: key, class: "key" });
    one.value = first;
    const other = value && h("textarea", { ...PLAIN, rows: 1, "aria-label": `${title}: ${value}`, placeholder: value });
    if (other) other.value = second;
    const away = h("button", { type: "button", class: "icon", "aria-label": t("spec.remove_from", { title }) }, "×");
    const row = h("div", { class: value ? "pair" : "pair single" }, one, other, away);
    away.addEventListener("click", () => {
      row.remove();
      body.dispatchEvent(new Event("input", { bubbles: true }));
      add.focus();
    });
    body.append(row);
    return one;
  };
  add.addEventListener("click", () => make().focus());
  const read = () => [...body.children].map((row) => [row.children[0].value.trim(), value ? row.children[1].value : ""]).filter(([one, other]) => one || other);
  return { name, title, element, problem, make, read, clear: () => body.replaceChildren(), focus: () => (body.querySelector("input") ?? add).focus() };
}
