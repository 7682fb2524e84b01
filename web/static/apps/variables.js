// The fields for a Compose file's variables.

import { send } from "../api.js";
import { h, list, notify, say, set } from "../dom.js";
import { attempt } from "../form.js";
import { t } from "../texts.js";
import { byId } from "./view.js";

/** @typedef {{ name: string, is_set: boolean, default: string | null, hint: string | null, is_password: boolean }} Variable */

/** The variables with which the store's Grafana signs in to the bramble. */
const [USER, LOGIN] = ["BRAMBLE_USER", "BRAMBLE_LOGIN"];

/** Returns hexadecimal digits, which need no escaping in any configuration file or URL. @param {number} bytes */
const random = (bytes) => Array.from(crypto.getRandomValues(new Uint8Array(bytes)), (byte) => byte.toString(16).padStart(2, "0")).join("");

/**
 * Returns the function that shows a field for each variable.
 * @param {Record<string, string>} values The values to send, which this changes in place.
 * @param {() => void} changed
 * @param {Record<string, string>} [questions] For a ready-made app, the labels of the variables that are not folded away.
 * @returns {(variables: Variable[]) => void}
 */
export function variableFields(values, changed, questions) {
  /** @type {Variable[]} */
  let shown = [];

  /** @param {Record<string, string>} more */
  function assign(more) {
    Object.assign(values, more);
    showAll(shown);
    changed();
  }

  async function createViewer() {
    const [name, password] = [`metrics-${random(2)}`, random(16)];
    await send("POST", "/api/v1/users", { name, password, role: "viewer" });
    assign({ [USER]: name, [LOGIN]: password });
    notify(t("apps.user_created", { name }));
  }

  /** Returns the button that fills in a variable. @param {Variable} variable */
  function helper({ name, is_password: isPassword }) {
    const button = (/** @type {string} */ label, /** @type {() => void} */ onclick) => h("button", { type: "button", "aria-label": `${label}: ${name}`, onclick }, label);
    if (name === LOGIN) return button(t("apps.create_user"), () => attempt(createViewer));
    return isPassword ? button(t("apps.generate"), () => assign({ [name]: random(16) })) : button(t("apps.leave_empty"), () => assign({ [name]: "" }));
  }

  /** @param {Variable} first */
  function field(first) {
    const { name } = first;
    const isSecret = first.is_password || name === LOGIN;
    const id = `variable-${name}`;
    const question = questions?.[name];
    const input = h("input", { id, required: Boolean(question) && first.default === null, class: isSecret && "password", autocapitalize: "none", spellcheck: "false", "aria-describedby": `${id}-hint` });
    input.addEventListener("input", () => {
      if (input.value) values[name] = input.value;
      else delete values[name];
      changed();
    });
    const hint = h("span", { id: `${id}-hint`, class: "hint" });
    const button = helper(first);
    /** @param {Variable} variable */
    function update({ is_set: isSet, default: fallback, hint: explanation }) {
      const value = values[name];
      if (input.value !== (value ?? "")) input.value = value ?? "";
      const source = isSet ? t("apps.from_env") : fallback ?? t("apps.required");
      set(input, "placeholder", value === "" ? t("apps.empty") : source);
      say(hint, question ? "" : explanation);
      // A password that is already in use must not be replaced by a stray click.
      button.hidden = isSecret ? first.is_set : isSet || fallback !== null;
    }
    return { element: h("div", { class: "field variable" }, h("label", { for: id }, question ?? h("code", null, name)), h("div", { class: "line" }, input, button), hint), update };
  }

  const fieldsIn = (/** @type {string} */ id) => list(byId(id), (/** @type {Variable} */ variable) => variable.name, field);
  const show = fieldsIn("variable-list");
  const showOthers = questions && fieldsIn("other-variables");
  /** @param {Variable[]} variables */
  function showAll(variables) {
    shown = variables;
    byId("variables").hidden = !variables.length;
    show(questions ? Object.keys(questions).flatMap((name) => variables.filter((variable) => variable.name === name)) : variables);
    showOthers?.(variables.filter(({ name }) => !questions?.[name]));
  }
  return showAll;
}
