// Shows a store function's query parameters as controls in the Run panel.
//
// The controls have no state of their own. They show and edit the query in the request's path, so drafts, the history
// and Reset include them.

import { $, h } from "../dom.js";
import { translate } from "../messages.js";
import { t } from "../texts.js";

/**
 * @typedef {object} StoreOption See `StoreOption` in api/src/functions/store.rs.
 * @property {string} name
 * @property {string} label
 * @property {string} type
 * @property {string} [default]
 * @property {string[]} [choices]
 * @property {number} [min]
 * @property {number} [max]
 * @property {string} [example]
 */

const path = /** @type {HTMLInputElement} */ ($("path"));
const headers = /** @type {HTMLTextAreaElement} */ ($("headers"));
/** @type {(() => void)[]} */
let updates = [];

function splitPath() {
  const [before = "", ...query] = path.value.trim().split("?");
  return { before, query: new URLSearchParams(query.join("?")) };
}

/**
 * Returns the value that applies if the query omits an option: that of its `X-` header, or else its default.
 * @param {StoreOption} option
 */
function fallbackOf(option) {
  const prefix = `x-${option.name}:`;
  const header = headers.value.split("\n").map((line) => line.trim()).find((line) => line.toLowerCase().startsWith(prefix));
  return header?.slice(prefix.length).trim() ?? option.default ?? "";
}

/** @param {StoreOption} option */
const valueOf = (option) => splitPath().query.get(option.name) ?? fallbackOf(option);

/**
 * @param {StoreOption} option
 * @param {string} value
 */
function setValue(option, value) {
  const { before, query } = splitPath();
  if (value === "" || value === fallbackOf(option)) query.delete(option.name);
  else query.set(option.name, value);
  path.value = query.toString() ? `${before}?${query}` : before;
  path.dispatchEvent(new Event("input", { bubbles: true }));
}

/** @param {StoreOption} option */
function checkbox(option) {
  const [off = "", on = ""] = option.choices ?? [];
  const control = h("input", { type: "checkbox", onchange: () => setValue(option, control.checked ? on : off) });
  return { control, update: () => { control.checked = valueOf(option).toLowerCase() === on; } };
}

/** @param {StoreOption} option */
async function select(option) {
  const choices = await Promise.all((option.choices ?? []).map(async (value) => h("option", { value }, await translate(value, { id: `catalogue.choice.${value}` }))));
  const automatic = option.default === undefined && h("option", { value: "" }, t("store.automatic"));
  const control = h("select", { onchange: () => setValue(option, control.value) }, automatic, choices);
  return { control, update: () => { control.value = valueOf(option).toLowerCase(); } };
}

/** @param {StoreOption} option */
function input(option) {
  const { type, min, max } = option;
  const attributes = { integer: { type: "number", min, max }, number: { type: "number", min, max, step: "any" }, date: { type } }[type];
  const control = h("input", { ...attributes, autocapitalize: "none", spellcheck: "false", oninput: () => setValue(option, control.value) });
  function update() {
    control.placeholder = fallbackOf(option) || t("store.automatic");
    // An emptied field must not fill with the default while the user is replacing its value.
    if (document.activeElement !== control) control.value = valueOf(option).trim() && valueOf(option);
  }
  control.addEventListener("blur", update);
  return { control, update };
}

/**
 * Replaces the controls with those of the store entry `name`.
 * @param {string | undefined} name
 * @param {StoreOption[]} options
 */
export async function showOptions(name, options) {
  const fields = await Promise.all(options.map(async (option) => {
    const label = await translate(option.label, { id: `catalogue.${name}.option.${option.name}` });
    const { control, update } = await ({ checkbox, select }[option.type] ?? input)(option);
    control.id = `option-${option.name}`;
    const element = option.type === "checkbox" ? h("label", { class: "check" }, control, label) : h("label", { class: `field ${option.type}-option` }, label, control);
    return { element, update };
  }));
  updates = fields.map(({ update }) => update);
  updateAll();
  const container = /** @type {HTMLElement} */ ($("options"));
  container.replaceChildren(...fields.map(({ element }) => element));
  container.hidden = fields.length === 0;
}

function updateAll() {
  for (const update of updates) update();
}

$("invoke")?.addEventListener("requestchange", updateAll);
