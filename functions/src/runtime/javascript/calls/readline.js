// The modules `readline` and `readline/promises`.
const { asBytes, concat } = require("../node/bytes.js");
const EventEmitter = require("../node/events.js");
const host = require("../node/host.js");
const { lazy } = /** @type {any} */ (require("../node/registry.js"));
const { setImmediate } = require("../node/timers.js");
const input = require("./input.js");

class Interface extends EventEmitter {
  /** Undefined until a stream other than standard input has ended. @type {import("./input.js").Lines | undefined} */
  #lines;
  #stream;
  #output;
  #prompt;
  /** @type {((line: string | null) => void)[]} */
  #questions = [];
  #isPaused = false;
  closed = false;

  /** @param {any} first The options, or the input stream. @param {any} [second] The output stream. */
  constructor(first, second) {
    super();
    const { input: stream, output, prompt = "> " } = first.on ? { input: first, output: second } : first;
    this.#stream = stream;
    // A check ignores prompts.
    this.#output = host.terminal?.isCheck ? undefined : output;
    this.#prompt = prompt;
    this.on("newListener", () => this.resume());
    if (stream.fd === 0) {
      this.#lines = input.standard;
      return;
    }
    /** @type {Uint8Array[]} */
    const chunks = [];
    stream.on("data", (/** @type {unknown} */ chunk) => chunks.push(asBytes(chunk)));
    stream.on("end", () => {
      this.#lines = new input.Input(concat(chunks));
      this.resume();
    });
  }

  /** Lines are only read while something wants them, so none are lost between two questions. */
  #deliver() {
    while (this.#lines && !this.closed && !this.#isPaused && (this.#questions.length > 0 || this.listenerCount("line") > 0)) {
      if (this.#lines.pollLine?.(this, () => this.#deliver()) === false) return;
      const line = this.#lines.line();
      if (line === null) return this.close();
      const question = this.#questions.shift();
      if (question) question(line);
      else this.emit("line", line);
    }
  }

  /** Resolves to the next line, or to null at the end. @returns {Promise<string | null>} */
  next() {
    return new Promise((resolve) => {
      if (this.closed) return resolve(null);
      this.#questions.push(resolve);
      this.#isPaused = false;
      this.#deliver();
    });
  }

  /** Without a callback, this returns a promise. @param {string} text @param {any[]} rest */
  question(text, ...rest) {
    this.#output?.write(String(text));
    const callback = rest.at(-1);
    if (typeof callback === "function") {
      this.#questions.push((line) => line !== null && callback(line));
      return void this.resume();
    }
    const missing = new (require("./mistake.js").Mistake)("no-answer");
    return this.next().then((line) => line ?? Promise.reject(missing));
  }

  async *[Symbol.asyncIterator]() {
    for (let line; (line = await this.next()) !== null; ) yield line;
  }

  close() {
    if (this.closed) return;
    this.closed = true;
    this.#lines?.forget?.(this);
    this.#stream.pause?.();
    for (const question of this.#questions.splice(0)) question(null);
    this.emit("close");
  }
  resume() {
    this.#isPaused = false;
    setImmediate(() => this.#deliver());
    return this;
  }
  /** Only the console's input can be paused. */
  pause() {
    this.#isPaused = this.#lines?.forget !== undefined;
    this.#lines?.forget?.(this);
    return this;
  }
  prompt() {
    if (this.#isPaused) this.resume();
    this.#output?.write(this.#prompt);
  }
  /** @param {string} text */
  setPrompt(text) {
    this.#prompt = text;
  }
  getPrompt() {
    return this.#prompt;
  }
}

/** @param {unknown} first @param {unknown} [second] */
const createInterface = (first, second) => new Interface(first, second);

module.exports = { Interface, createInterface, promises: { Interface, createInterface } };
lazy(module.exports, "emitKeypressEvents", () => require("../console/keys.js"));
lazy(module.exports, "cursorTo moveCursor clearLine clearScreenDown", () => require("../console/cursor.js"));
