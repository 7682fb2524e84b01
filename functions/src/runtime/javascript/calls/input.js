// The part of the request's body that a script has not read yet.
const { asText } = require("../node/bytes.js");
const hooks = require("../node/hooks.js");
const host = require("../node/host.js");

/**
 * A source of lines. Only the console's (console/keyboard.js) has to be waited for.
 * @typedef {Pick<Input, "line" | "rest"> & {pollLine?: (reader: object, retry: () => void) => boolean, forget?: (reader: object) => void}} Lines
 */

class Input {
  #content;
  #position = 0;

  /** @param {string | Uint8Array} content */
  constructor(content) {
    this.#content = content;
  }

  /** Returns the next line without its ending, or null after the last one. */
  line() {
    if (typeof this.#content !== "string") this.#content = asText(this.#content);
    const [text, start] = [this.#content, this.#position];
    if (start >= text.length) return null;
    this.#position = text.indexOf("\n", start) + 1 || text.length;
    return text.slice(start, this.#position).replace(/\r?\n$/, "");
  }

  /** Returns all that is left. */
  rest() {
    const rest = this.#content.slice(this.#position);
    this.#content = "";
    return rest;
  }
}

/** Adds `input`, `prompt` and `alert`. @param {(question?: unknown) => string | null} prompt */
function addGlobals(prompt) {
  const globals = {
    prompt,
    input(/** @type {unknown} */ question = "") {
      const line = prompt(question);
      if (line === null) throw new (require("./mistake.js").Mistake)(host.terminal?.isCheck ? "check-no-input" : "no-input");
      return line;
    },
    alert: (/** @type {unknown} */ message = "") => hooks.write(`${message}\n`, false),
  };
  for (const [name, value] of Object.entries(globals)) Object.defineProperty(globalThis, name, { value, writable: true, configurable: true });
}

/** `standard` is empty in a handler. */
module.exports = { Input, addGlobals, standard: /** @type {Lines} */ (new Input("")) };
