// Collects what a script prints.
const { asBytes, concat } = require("../node/bytes.js");

/** Strings are encoded in batches of this many characters, because a chunk for each line would waste memory. */
const BATCH = 16 * 1024;

class Output {
  /** @type {Uint8Array[]} */
  #chunks = [];
  #encoded = 0;
  #text = "";

  /** The number of bytes, which can be slightly too low. */
  get size() {
    return this.#encoded + this.#text.length;
  }

  /** @param {string | Uint8Array} content */
  write(content) {
    if (typeof content === "string") this.#text += content;
    if (typeof content !== "string" || this.#text.length > BATCH) this.#encode();
    // The script may reuse its buffer.
    if (typeof content !== "string") this.#add(content.slice());
  }

  /** Removes everything, and returns it. @param {number} [last] Only this many bytes at the end are needed. */
  take(last = Infinity) {
    this.#encode();
    const chunks = this.#chunks.splice(0);
    while (chunks.length > 1 && this.#encoded - chunks[0].length >= last) this.#encoded -= chunks.shift()?.length ?? 0;
    this.#encoded = 0;
    return concat(chunks).subarray(-last);
  }

  #encode() {
    if (this.#text) this.#add(asBytes(this.#text));
    this.#text = "";
  }

  /** @param {Uint8Array} chunk */
  #add(chunk) {
    this.#chunks.push(chunk);
    this.#encoded += chunk.length;
  }
}

module.exports = { Output };
