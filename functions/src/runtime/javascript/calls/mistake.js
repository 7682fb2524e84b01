// An error with an explanation that the editor can translate.

/** @type {Record<string, string>} */
const messages = require("./messages.js");

class Mistake extends Error {
  /**
   * @param {string} id A key in messages.js.
   * @param {Record<string, unknown>} [values]
   */
  constructor(id, values = {}) {
    super(messages[id].replace(/\{(\w+)\}/g, (_, name) => String(values[name])));
    Object.defineProperty(this, "i18n", { value: { id: `javascript.${id}`, args: values } });
  }
}

/**
 * Returns the value of `x-function-error-i18n`, or undefined if the error has no id or the value would be too long.
 * @param {Error & {i18n?: {id: string, args?: Record<string, unknown>}}} error
 */
function translationOf({ i18n }) {
  if (typeof i18n?.id !== "string") return undefined;
  const cut = (/** @type {unknown} */ value) => [...String(value).slice(0, 400)].slice(0, 200).join("");
  const args = Object.fromEntries(Object.entries(i18n.args ?? {}).map(([name, value]) => [name, cut(value)]));
  const escaped = (/** @type {string} */ unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  const json = JSON.stringify({ id: i18n.id, args }).replace(/[^ -~]/g, escaped);
  return json.length <= 2048 ? json : undefined;
}

module.exports = { Mistake, translationOf };
