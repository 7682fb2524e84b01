// Converts measurements to the coordinates and axis values of a graph.

/** The width and height of a graph's drawing. */
const SIZE = 24;

/**
 * Returns the top of a y axis: a round number, at least `peak`, whose half is also round.
 * @param {number} peak
 * @param {number} least The top when all values are small. Use 2 for whole numbers.
 */
export function axisTop(peak, least) {
  if (peak <= least) return least;
  const power = 10 ** Math.floor(Math.log10(peak));
  return power * ([1, 2, 4, 6, 8].find((step) => step * power >= peak) ?? 10);
}

/**
 * Returns an SVG path through `values`, from left to right. A missing value leaves a gap, and an isolated one becomes a dash.
 * @param {(number | null)[]} values
 * @param {number} top
 */
export function pathOf(values, top) {
  const step = SIZE / Math.max(1, values.length - 1);
  return values.map((value, at) => {
    if (value === null) return "";
    const point = `${(at * step).toFixed(2)} ${(SIZE - (SIZE * value) / top).toFixed(2)}`;
    return (values[at - 1] ?? null) === null ? `M${point}m-.1 0h.1` : `L${point}`;
  }).join("");
}
