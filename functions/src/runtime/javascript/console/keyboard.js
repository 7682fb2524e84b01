// The console's input. `prompt`, `readline` and `process.stdin` share one buffer, so a program can mix them.
const { asText, concat } = require("../node/bytes.js");
const { terminal } = require("../node/host.js");
const pending = require("../node/pending.js");

const NEWLINE = 10;

let buffer = new Uint8Array();
let hasEnded = false;
let task = 0;
/** The callbacks that wait for more input, by their reader. @type {Map<object, () => void>} */
const waiting = new Map();

/** Blocks until there is input. */
function read() {
  const chunk = hasEnded ? new Uint8Array() : terminal.read();
  hasEnded = chunk.length === 0;
  for (const [reader, callback] of waiting) {
    keyboard.forget(reader);
    pending.nextTick(callback);
  }
  return chunk;
}

const fill = () => void (buffer = concat([buffer, read()]));
const hasLine = () => hasEnded || buffer.includes(NEWLINE);

/** @param {object} reader @param {() => void} retry */
function wait(reader, retry) {
  if (waiting.size === 0) task = pending.begin(terminal.awaitInput, fill);
  waiting.set(reader, retry);
  pending.holds.set(reader, "");
  return false;
}

const keyboard = {
  /** Returns whether `line` would return at once. If not, `retry` is called after more input. @param {object} reader @param {() => void} retry */
  pollLine: (reader, retry) => hasLine() || wait(reader, retry),

  /** Like `pollLine`, but for any input. @param {object} reader @param {() => void} retry */
  poll: (reader, retry) => hasEnded || buffer.length > 0 || wait(reader, retry),

  /** Stops a reader from waiting, so that the program can end. @param {object} reader */
  forget(reader) {
    waiting.delete(reader);
    pending.holds.delete(reader);
    if (waiting.size === 0) pending.cancel(task);
  },

  isExhausted: () => hasEnded && buffer.length === 0,

  /** Returns input that has already arrived. */
  take(length = buffer.length) {
    const taken = buffer.subarray(0, length);
    buffer = buffer.subarray(length);
    return taken;
  },

  /** Waits for the next line, and returns it without its ending, or null after the last one. */
  line() {
    while (!hasLine()) fill();
    return buffer.length === 0 ? null : asText(keyboard.take(buffer.indexOf(NEWLINE) + 1 || buffer.length)).replace(/\r?\n$/, "");
  },

  /** Waits for the end of the input, and returns all that is left. */
  rest() {
    const chunks = [keyboard.take()];
    while (!hasEnded) chunks.push(read());
    return concat(chunks);
  },
};

module.exports = { keyboard };
