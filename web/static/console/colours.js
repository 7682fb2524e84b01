// The colours and text styles that escape sequences select.

/** @typedef {{ ink?: string, ground?: string, bold?: boolean, faint?: boolean, italic?: boolean, underline?: boolean, inverse?: boolean }} Style */

/** The 16 named colours. All but black are readable on the terminal's dark background. */
const NAMED = [
  "#000", "#ff7b72", "#56d364", "#e3b341", "#6cb0ff", "#db8cf5", "#39c5cf", "#d8d2d8",
  "#9a909b", "#ffa198", "#8af096", "#fbe36b", "#a5d0ff", "#f0b6ff", "#7ee9f0", "#fff",
];
/** As backgrounds, the first eight are darker, so that ordinary text is readable on them. */
const GROUNDS = ["#000", "#b92626", "#1b7531", "#8a6c00", "#2358c4", "#9532ab", "#0e727c", "#d8d2d8"];

/** @type {Record<number, Style>} */
const CHANGES = {
  1: { bold: true }, 2: { faint: true }, 3: { italic: true }, 4: { underline: true }, 7: { inverse: true },
  22: { bold: false, faint: false }, 23: { italic: false }, 24: { underline: false }, 27: { inverse: false },
  39: { ink: undefined }, 49: { ground: undefined },
};

/** @type {Style} */
export const PLAIN = {};

/** Returns one of the 256 numbered colours: the named ones, a 6×6×6 cube, and 24 greys. @param {number} number */
function numbered(number) {
  const level = (/** @type {number} */ step) => (number >= 232 ? (number - 232) * 10 + 8 : [0, 95, 135, 175, 215, 255][Math.floor((number - 16) / step) % 6]);
  return NAMED[number] ?? `rgb(${[36, 6, 1].map(level)})`;
}

/**
 * Returns the style that follows the sequence `ESC [ codes m`.
 * @param {Style} style
 * @param {number[]} codes
 */
export function restyle(style, [...codes]) {
  const next = () => codes.shift() ?? 0;
  const custom = () => (next() === 5 ? numbered(next()) : `rgb(${[next(), next(), next()]})`);
  /** @param {number} code */
  function change(code) {
    if (code >= 30 && code <= 38) return { ink: code === 38 ? custom() : NAMED[code - 30] };
    if (code >= 40 && code <= 48) return { ground: code === 48 ? custom() : GROUNDS[code - 40] };
    if (code >= 90 && code <= 97) return { ink: NAMED[code - 82] };
    return code >= 100 && code <= 107 ? { ground: NAMED[code - 92] } : CHANGES[code];
  }
  while (codes.length) {
    const code = next();
    style = code === 0 ? PLAIN : { ...style, ...change(code) };
  }
  return style;
}

/** Returns a style's CSS properties. @param {Style} style */
export function cssOf({ ink, ground, bold, faint, italic, underline, inverse }) {
  const isGrey = ink ? ink === NAMED[0] && !ground : faint;
  const isOnLight = NAMED.indexOf(ground ?? "") > 0;
  const color = isGrey ? NAMED[8] : ink ?? (isOnLight ? NAMED[0] : undefined);
  return {
    color: inverse ? ground ?? NAMED[0] : color ?? "",
    backgroundColor: inverse ? color ?? NAMED[7] : ground ?? "",
    fontWeight: bold ? "bold" : "",
    fontStyle: italic ? "italic" : "",
    textDecoration: underline ? "underline" : "",
  };
}
