// The standard streams of `process` in the console.
const EventEmitter = require("../node/events.js");
const { terminal } = require("../node/host.js");
const pending = require("../node/pending.js");
const { keyboard } = require("./keyboard.js");

/** Provides input as it arrives. */
class LiveInput extends EventEmitter {
  fd = 0;
  readable = true;
  isRaw = false;
  /** @type {any} */
  #decoder;
  #isFlowing = false;

  constructor() {
    super();
    this.on("newListener", (/** @type {string} */ name) => (name === "data" || name === "readable") && this.resume());
  }

  #flow() {
    while (this.readable && this.#isFlowing && keyboard.poll(this, () => this.#flow())) {
      this.emit("readable");
      const chunk = this.read();
      if (chunk !== null) this.emit("data", chunk);
      if (!keyboard.isExhausted()) continue;
      this.readable = false;
      this.emit("end");
      this.emit("close");
    }
  }

  /** @param {string} encoding */
  setEncoding(encoding) {
    this.#decoder = new (require("../web/text.js").StringDecoder)(encoding);
    return this;
  }
  /** @param {unknown} isRaw */
  setRawMode(isRaw) {
    this.isRaw = terminal.setRawMode(Boolean(isRaw)) && Boolean(isRaw);
    return this;
  }
  read() {
    // The terminal still turns Enter into a newline, for `prompt`. In raw mode, programs expect a carriage return.
    const bytes = this.isRaw ? keyboard.take().map((byte) => (byte === 10 ? 13 : byte)) : keyboard.take();
    const buffer = require("../node/buffer.js").Buffer.from(bytes);
    return buffer.length === 0 ? null : (this.#decoder?.write(buffer) ?? buffer);
  }
  resume() {
    this.#isFlowing = true;
    // Without a listener, the input is left for `readline` and `prompt`.
    pending.nextTick(() => ["data", "readable", "end"].some((name) => this.listenerCount(name) > 0) && this.#flow());
    return this;
  }
  pause() {
    this.#isFlowing = false;
    keyboard.forget(this);
    return this;
  }
  destroy() {
    return this.pause();
  }
  /** @param {{write: Function}} target */
  pipe(target) {
    this.on("data", (/** @type {unknown} */ chunk) => target.write(chunk));
    return target;
  }
  async *[Symbol.asyncIterator]() {
    while (!keyboard.isExhausted()) {
      await new Promise((resolve) => keyboard.poll(this, () => resolve(null)) && resolve(null));
      const chunk = this.read();
      if (chunk !== null) yield chunk;
    }
  }
}

/** @param {any} process */
function attach(process) {
  process.stdin = new LiveInput();
  if (!terminal.isTTY) return;
  process.stdin.isTTY = true;
  for (const stream of [process.stdout, process.stderr]) {
    stream.isTTY = true;
    Object.defineProperties(stream, { columns: { get: () => terminal.size()[0] }, rows: { get: () => terminal.size()[1] } });
    for (const [name, move] of Object.entries(require("./cursor.js"))) stream[name] = /** @type {Function} */ (move).bind(null, stream);
  }
}

module.exports = { attach };
