// A form whose fields each edit one label, annotation or environment variable of a function. It saves only the fields
// that the user has changed, so all other settings keep their values and their spelling.

import { h, say, set, withCode } from "../dom.js";
import { Refusal, may } from "../api.js";
import { inWords } from "../fit.js";
import { t } from "../texts.js";

/** @typedef {"labels" | "annotations" | "envVars"} Group */
/** @typedef {Partial<Record<Group, Record<string, string>>>} Settings */
/** @typedef {Partial<Record<Group, Record<string, string | null>>>} Patch */
/** @typedef {(patch: Patch) => Promise<void>} Save Saves a patch, and then passes the new settings to all forms. */

/**
 * A field that is bound to a setting.
 * @typedef {import("./fields.js").Field & Binding} Control
 * @typedef {object} Binding
 * @property {Group} group
 * @property {string} key
 * @property {[Group, string]} [alias] Another name for the setting. It is read as a fallback, and removed on a change.
 * @property {(value: string, fn: Settings) => Record<string, string>} [write] Returns the entries of `group` to save, if
 *   they depend on other settings.
 * @property {(error: { id: string, args: Record<string, string> }) => string} [explain] Returns a clearer text for an
 *   error from the API, or an empty string.
 */

/** @param {Group} group */
const bindTo = (group) => (/** @type {string} */ key, /** @type {import("./fields.js").Field} */ field) => {
  field.element.querySelector("input, select, textarea")?.setAttribute("data-setting", key);
  return /** @type {Control} */ ({ ...field, group, key });
};
export const label = bindTo("labels");
export const annotation = bindTo("annotations");
export const variable = bindTo("envVars");

/** Like `withCode`, for a message that starts a sentence. @param {string} message */
export const sentence = (message) => withCode(message.replace(/^./, (first) => first.toUpperCase()));

/**
 * Returns the key of the setting that an error refers to, if any.
 * @param {{ args?: Record<string, any> }} [id]
 * @returns {string | undefined}
 */
const keyOf = ({ args } = {}) => args && (args.key ?? args.annotation ?? args.name ?? keyOf(args.problem));

/**
 * Rewords an error about `control`, so that it uses the field's title instead of the setting's key.
 * @param {Control} control
 * @param {string} message
 */
function reword({ key, title }, message) {
  const rest = message.slice(message.indexOf(key) + key.length);
  return rest.startsWith(": ") ? rest.slice(2) : t("controls.quoted", { title }) + rest;
}

/**
 * Fills `form` with `content` and a Save button. `update` is called whenever a value may have changed.
 * @param {HTMLElement} form
 * @param {{ controls: Control[], content: Node[], save: Save, update?: () => void }} options
 */
export function settingsForm(form, { controls, content, save, update }) {
  /** @type {Settings | undefined} */
  let latest;
  let isLocked = !may("change_functions");
  /** Each control's stored text, and its value when that text was shown. @type {Map<Control, { stored: string, shown: string }>} */
  const known = new Map();

  const button = h("button", null, t("controls.save"));
  const discard = h("button", { type: "button", class: "quiet", hidden: true, onclick: () => reset() }, t("controls.discard"));
  const status = h("span", { class: "hint", role: "status" });
  const problem = h("p", { class: "problem", role: "alert" });
  const actions = h("p", { class: "line", "data-needs": "change_functions" }, button, discard, status);
  const all = h("fieldset", { class: "control-stack", disabled: true }, content, problem, actions);
  form.replaceChildren(all);

  const storedOf = (/** @type {Control} */ { group, key, alias }) => latest?.[group]?.[key] ?? (alias && latest?.[alias[0]]?.[alias[1]]) ?? "";
  const isEdited = (/** @type {Control} */ control) => known.has(control) && control.get() !== known.get(control)?.shown;
  const inputOf = (/** @type {Control} */ control) => [...control.element.querySelectorAll("input, select, textarea")].filter((input) => !input.closest("[hidden]")).at(0);

  function refresh() {
    const hasEdits = controls.some(isEdited);
    set(form, "data-typed", hasEdits);
    if (!hasEdits) for (const input of form.querySelectorAll("[data-edited]")) input.removeAttribute("data-edited");
    button.classList.toggle("primary", hasEdits);
    discard.hidden = !hasEdits;
    update?.();
  }

  /** @param {Control} control */
  function show(control) {
    const stored = storedOf(control);
    control.set(stored);
    known.set(control, { stored, shown: control.get() });
  }

  function clearProblems() {
    for (const element of [status, problem, ...controls.map((control) => control.problem)]) say(element, "");
    for (const input of form.querySelectorAll("[aria-invalid]")) input.removeAttribute("aria-invalid");
  }

  function reset() {
    controls.forEach(show);
    clearProblems();
    button.focus();
    refresh();
  }

  /** @param {Control} control @param {string} message */
  function blame(control, message) {
    control.problem.replaceChildren(...sentence(message));
    control.element.closest("details")?.setAttribute("open", "");
    const input = /** @type {HTMLElement | undefined} */ (inputOf(control));
    input?.setAttribute("aria-invalid", "true");
    input?.focus();
  }

  /** @param {Control[]} edited */
  function patchFor(edited) {
    /** @type {Required<Patch>} */
    const patch = { labels: {}, annotations: {}, envVars: {} };
    for (const { group, key, alias, get, write } of edited) {
      for (const [name, value] of Object.entries(write?.(get(), latest ?? {}) ?? { [key]: get() })) patch[group][name] = value || null;
      if (alias) patch[alias[0]][alias[1]] = null;
    }
    return patch;
  }

  /** @param {Control[]} edited */
  async function submit(edited) {
    const sent = edited.map((control) => control.get());
    try {
      await save(patchFor(edited));
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      const message = inWords(error.clause, error.id);
      const culprit = controls.find((control) => control.key === keyOf(error.id));
      if (culprit) blame(culprit, culprit.explain?.(error.id) || reword(culprit, message));
      else problem.replaceChildren(...sentence(message));
      return;
    }
    // Anything that was typed during the request is still unsaved.
    edited.forEach((control, at) => known.set(control, { stored: storedOf(control), shown: sent[at] }));
    clearProblems();
    refresh();
  }

  for (const type of ["input", "change"]) {
    form.addEventListener(type, () => {
      clearProblems();
      refresh();
    });
  }
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (button.hasAttribute("aria-busy")) return;
    clearProblems();
    const edited = controls.filter(isEdited);
    const invalid = edited.find((control) => control.check?.());
    if (invalid) {
      blame(invalid, invalid.check?.() ?? "");
    } else if (!edited.length) {
      say(status, t("controls.unchanged"));
    } else {
      set(button, "aria-busy", "true");
      await submit(edited).finally(() => set(button, "aria-busy", null));
    }
  });

  return {
    /** Shows the function's latest settings in every field that the user has not edited. @param {Settings} fn */
    follow(fn) {
      latest = fn;
      for (const control of controls) {
        const stored = storedOf(control);
        if (stored === known.get(control)?.stored) continue;
        if (!isEdited(control)) {
          show(control);
          if (stored) control.element.closest("details")?.setAttribute("open", "");
        } else if (!button.hasAttribute("aria-busy")) {
          known.set(control, { stored, shown: stored });
          say(status, t("controls.changed_elsewhere", { title: control.title }));
        }
      }
      all.disabled = isLocked;
      refresh();
    },

    /** Makes the form read-only, and shows the reason instead of its buttons. @param {string} reason */
    lock(reason) {
      isLocked = true;
      all.disabled = true;
      actions.replaceChildren(h("span", { class: "control-note" }, reason));
    },
  };
}
