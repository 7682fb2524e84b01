// The part of the request's body that a script has not read yet.
const { asText } = require("../node/bytes.js");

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

/** `standard` is empty in a handler. */
module.exports = { Input, standard: new Input("") };
