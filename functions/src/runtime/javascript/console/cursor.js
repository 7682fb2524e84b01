// The functions of `readline` and of a terminal's streams that move the cursor and erase text.

/** @typedef {{write: (text: string, done?: unknown) => boolean}} Stream */

/** @param {number} distance @param {string} back @param {string} forward */
const step = (distance, back, forward) => (distance ? `\x1b[${Math.abs(distance)}${distance < 0 ? back : forward}` : "");

module.exports = {
  /** @param {Stream} stream @param {number} x @param {unknown} [y] @param {unknown} [done] */
  cursorTo: (stream, x, y, done) => stream.write(typeof y === "number" ? `\x1b[${y + 1};${x + 1}H` : `\x1b[${x + 1}G`, done ?? y),
  /** @param {Stream} stream @param {number} x @param {number} y @param {unknown} [done] */
  moveCursor: (stream, x, y, done) => stream.write(step(x, "D", "C") + step(y, "A", "B"), done),
  /** @param {Stream} stream @param {number} side @param {unknown} [done] */
  clearLine: (stream, side, done) => stream.write(`\x1b[${side < 0 ? 1 : side > 0 ? 0 : 2}K`, done),
  /** @param {Stream} stream @param {unknown} [done] */
  clearScreenDown: (stream, done) => stream.write("\x1b[0J", done),
};
