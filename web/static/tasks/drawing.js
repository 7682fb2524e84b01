// Shows a turtle drawing from a check. Only numbers and colours reach the page, because a pupil's program supplies them.

const SVG = "http://www.w3.org/2000/svg";
const MARGIN = 10;

/** @typedef {{ points: number[], filled: boolean, colour: string }} Shape */

/** Returns the left, top, width and height of `shapes`, with y pointing down. @param {Shape[]} shapes */
function bounds(shapes) {
  const all = shapes.flatMap(({ points }) => points);
  const [xs, ys] = [0, 1].map((axis) => (all.length ? all.filter((_, at) => at % 2 === axis) : [0]));
  const [left, top] = [Math.min(...xs), Math.max(...ys)];
  return [left, -top, Math.max(...xs) - left, top - Math.min(...ys)];
}

/**
 * Returns a picture of `shapes`.
 * @param {Shape[]} shapes
 * @param {string} label
 * @param {Shape[]} [other] A drawing that is shown at the same scale.
 */
export function drawingOf(shapes, label, other = []) {
  const [left, top, width, height] = bounds(shapes);
  const side = Math.max(width, height, ...bounds(other).slice(2)) + 2 * MARGIN;
  const picture = document.createElementNS(SVG, "svg");
  const viewBox = [left + (width - side) / 2, top + (height - side) / 2, side, side].join(" ");
  for (const [name, value] of Object.entries({ class: "check-drawing", role: "img", "aria-label": label, viewBox })) picture.setAttribute(name, value);
  for (const { points, filled, colour } of shapes) {
    const path = picture.appendChild(document.createElementNS(SVG, "path"));
    const paint = /^[\da-f]{6}$/.test(colour) ? `#${colour}` : "#000";
    // The last part makes a single point visible.
    path.setAttribute("d", `M${points.map((value, at) => (at % 2 ? -value : Number(value))).join(" ")}h0`);
    path.setAttribute("stroke", paint);
    path.setAttribute("fill", filled ? paint : "none");
  }
  return picture;
}
