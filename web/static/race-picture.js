// The race's picture: one tile per item, in the colour of the Pi that ran it.

import { colourOf, part } from "./race-common.js";

/** @import { Job, Span } from "./race-common.js" */

const [WIDTH, HEIGHT] = [960, 640];
/** The length of a job's timeline. */
const MAX_TILES = 2048;
/** The number of empty tiles before there is a job. */
const PLACEHOLDERS = 96;

const canvas = Object.assign(/** @type {HTMLCanvasElement} */ (part("picture")), { width: WIDTH, height: HEIGHT });
const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
/** @type {WeakMap<Span, HTMLCanvasElement | null>} */
const images = new WeakMap();
let drawn = "";

/**
 * Returns the value of one result of `bramble.map`. JavaScript's workers send a plain value as the JSON of `[value]`.
 * @param {unknown} result
 */
function unpacked(result) {
  try {
    return typeof result === "string" ? JSON.parse(result)[0] : result;
  } catch {
    return null;
  }
}

/**
 * Returns a span's result if it is a grid of numbers. `bramble.map` wraps its results in an object.
 * @param {Span} span
 * @returns {number[][] | null}
 */
function gridOf({ result = "null" }) {
  const value = JSON.parse(result);
  const rows = value?.results?.length === 1 ? unpacked(value.results[0]) : value;
  const isRow = (/** @type {unknown} */ row) => Array.isArray(row) && row.length === rows[0].length && row.every(Number.isFinite);
  return Array.isArray(rows) && rows[0]?.length && rows.every(isRow) ? rows : null;
}

/**
 * Draws a span's grid in shades of its Pi's colour, from nearly black for 0 to nearly white for 255.
 * @param {Span} span
 */
function render(span) {
  const rows = gridOf(span);
  if (!rows) return null;
  const colour = colourOf(span.node);
  const pixels = new ImageData(rows[0].length, rows.length);
  rows.flat().forEach((value, at) => {
    const light = 0.25 + 1.65 * (Math.min(255, Math.max(0, value)) / 255) ** 0.35;
    pixels.data.set([...colour.map((own) => (light < 1 ? own * light : own + (255 - own) * (light - 1))), 255], at * 4);
  });
  const image = Object.assign(document.createElement("canvas"), { width: pixels.width, height: pixels.height });
  image.getContext("2d")?.putImageData(pixels, 0, 0);
  return image;
}

/**
 * Returns the number of columns that comes closest to the canvas's shape. The tiles of an image must fill every row.
 * @param {number} count
 * @param {HTMLCanvasElement | null | undefined} image
 */
function columnsFor(count, image) {
  const ideal = Math.sqrt((count * WIDTH) / HEIGHT / (image ? image.width / image.height : 1));
  const error = (/** @type {number} */ columns) => Math.abs(Math.log(columns / ideal));
  const [best] = Array.from({ length: count }, (_, at) => at + 1).filter((columns) => count % columns === 0).sort((a, b) => error(a) - error(b));
  return image || error(best) < 0.25 ? best : Math.ceil(ideal);
}

/** @param {Job | undefined} job */
export function showPicture(job) {
  const spans = job?.spans ?? [];
  const now = [job?.id, job?.total, spans.length].join();
  if (now === drawn) return;
  drawn = now;
  for (const span of spans) if (!images.has(span)) images.set(span, render(span));
  const latest = new Map(spans.map((span) => [span.index, span]));
  const count = Math.min(MAX_TILES, job?.total || Math.max(PLACEHOLDERS - 1, ...latest.keys()) + 1);
  const columns = columnsFor(count, spans.map((span) => images.get(span)).find(Boolean));
  const [width, height] = [WIDTH / columns, HEIGHT / Math.ceil(count / columns)];
  const gap = Math.min(width, height, 100) / 30;
  pen.clearRect(0, 0, WIDTH, HEIGHT);
  for (let index = 0; index < count; index += 1) {
    const [x, y] = [(index % columns) * width, Math.floor(index / columns) * height];
    const span = latest.get(index);
    const image = span && images.get(span);
    if (!span) pen.fillStyle = "#8882";
    else pen.fillStyle = span.status && span.status < 400 ? `rgb(${colourOf(span.node)})` : "#c22";
    if (image) pen.drawImage(image, Math.floor(x), Math.floor(y), Math.ceil(width), Math.ceil(height));
    else pen.fillRect(x + gap, y + gap, width - 2 * gap, height - 2 * gap);
  }
}
