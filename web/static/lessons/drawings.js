// The join page's pictures. They are drawn here, because some devices have no emoji font.

const INK = "#2b2230";

/** @type {(x: number, y: number, radius: number) => string} */
const circle = (x, y, radius) =>
  `M${x - radius} ${y}a${radius} ${radius} 0 1 0 ${2 * radius} 0a${radius} ${radius} 0 1 0 ${-2 * radius} 0z`;

/**
 * Each picture's colours and paths, from back to front, in a square of 48 units.
 * @type {Record<string, [string, string][]>}
 */
const SHAPES = {
  cat: [
    ["#f5a04a", "M8 5l11 8h10l11-8v20c0 24-32 24-32 0z"],
    [INK, `${circle(17, 24, 1.5)}${circle(31, 24, 1.5)}M22 30h4l-2 2z`],
    ["none", "M19 35q4 2 5-3q1 5 5 3M3 29l11 2M4 36l10-2M45 29l-11 2M44 36l-10-2"],
  ],
  fish: [
    ["#2f7fd6", "M32 24l13-11v22zM16 15l10-9 2 12z"],
    ["#6cc3f5", "M3 24q16-22 33 0q-17 22-33 0z"],
    [INK, circle(12, 22, 1.3)],
    ["none", "M18 18q4 6 0 12"],
  ],
  elephant: [
    ["#aeb4c2", "M3 38V19q0-11 12-11h17q13 0 13 14v20h-8v-9H25v9h-8V27q-4 0-8-3v14z"],
    ["#8a91a3", "M16 10q13-3 12 9q-1 11-11 5z"],
    [INK, circle(10, 17, 1.2)],
  ],
  turtle: [
    ["#b4dc78", `${circle(40, 24, 6)}M9 30h7v9H9zM25 30h7v9h-7z`],
    ["#3f9d55", "M3 32q1-21 17-21t17 21z"],
    ["none", "M14 19h12l3 7H11zM14 19l-3-5M26 19l3-5M11 26l-4 6M29 26l4 6M20 26v6"],
    [INK, circle(42, 23, 0.8)],
  ],
  banana: [
    ["#ffd83d", "M35 9q-1 22-31 23v4q16 12 31-1q10-10 4-26z"],
    ["#8a5a2b", "M34 4h5v5h-4z"],
    ["none", "M13 36q18-1 23-15"],
  ],
  pizza: [
    ["#ffd45e", "M7 12h34L24 45z"],
    ["#d18a3f", "M5 8q19-8 38 0l-2 6q-17-7-34 0z"],
    ["#e0432f", `${circle(19, 19, 3)}${circle(30, 20, 2.5)}${circle(24, 30, 3)}`],
  ],
  flower: [
    ["#3f9d55", "M23 28h2v18h-2zM25 43q2-10 13-9q-3 10-13 9z"],
    ["#f57fb4", `${circle(24, 8, 6)}${circle(33, 15, 6)}${circle(30, 25, 6)}${circle(18, 25, 6)}${circle(15, 15, 6)}`],
    ["#ffd83d", circle(24, 18, 5)],
  ],
  moon: [["#ffe9a0", "M23 4a20 20 0 1 0 21 26a17 17 0 0 1-21-26z"]],
  house: [
    ["#fbe6c4", "M9 22h30v21H9z"],
    ["#e0432f", "M3 23L24 5l21 18z"],
    ["#8a5a2b", "M14 30h8v13h-8z"],
    ["#6cc3f5", "M27 29h8v7h-8z"],
  ],
  car: [
    ["#e0432f", "M3 35V25l7-2 5-11h16l7 11 7 2v10z"],
    ["#cdeafc", "M17 15h5v8h-8zM25 15h4l5 8h-9z"],
    ["#6d6875", `${circle(13, 35, 5)}${circle(35, 35, 5)}`],
  ],
  football: [
    ["#fff", circle(24, 24, 20)],
    [INK, "M24 16l8 6-3 9H19l-3-9zM18 5h12l-6 4zM40 12l4 12-6-5zM8 12L4 24l6-5zM40 36l-10 7 3-7zM8 36l10 7-3-7z"],
    ["none", "M24 16V9M32 22l6-3M29 31l4 5M19 31l-4 5M16 22l-6-3"],
  ],
  crown: [
    ["#ffc629", "M8 40L4 12l11 11 9-16 9 16 11-11-4 28z"],
    ["#9b4fd1", `${circle(15, 33, 2.3)}${circle(24, 32, 3)}${circle(33, 33, 2.3)}`],
  ],
};

/**
 * @param {string} name
 * @param {Record<string, string>} attributes
 */
function shape(name, attributes) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  return element;
}

/** @param {string} picture The picture's name in the API. */
export function draw(picture) {
  const svg = shape("svg", { viewBox: "0 0 48 48", "aria-hidden": "true" });
  svg.append(...SHAPES[picture].map(([fill, d]) => shape("path", { d, fill, stroke: INK })));
  return svg;
}
