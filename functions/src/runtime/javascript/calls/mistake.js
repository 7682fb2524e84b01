// An error with an explanation that the editor can translate.

/** @type {Record<string, string>} */
const messages = require("./messages.js");

class Mistake extends Error {
  #id;
  #values;

  /**
   * @param {string} id A key in messages.js.
   * @param {Record<string, unknown>} [values]
   */
  constructor(id, values = {}) {
    super(messages[id].replace(/\{(\w+)\}/g, (_, name) => String(values[name])));
    this.#id = id;
    this.#values = values;
  }

  /** The value of `x-function-error-i18n`, or undefined if it would be too long. */
  get header() {
    const cut = (/** @type {unknown} */ value) => [...String(value).slice(0, 400)].slice(0, 200).join("");
    const args = Object.fromEntries(Object.entries(this.#values).map(([name, value]) => [name, cut(value)]));
    const escaped = (/** @type {string} */ unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
    const json = JSON.stringify({ id: `javascript.${this.#id}`, args }).replace(/[^ -~]/g, escaped);
    return json.length <= 2048 ? json : undefined;
  }
}

module.exports = { Mistake };
