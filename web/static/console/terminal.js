// Shows a process's output as text, in the editor's console and for an app's commands.

import { h, list } from "../dom.js";
import { t } from "../texts.js";
import { PLAIN, cssOf } from "./colours.js";
import { Screen } from "./screen.js";

/** @import { Line } from "./screen.js" */

/** The minimum time between two redraws. */
const DRAW_MS = 30;
/** Within this many pixels of the end, the view follows new output. */
const NEAR_END = 24;

/** Returns one child for each stretch of a line that has the same style. @param {Line} line */
function stretchesOf({ cells }) {
  const children = [];
  let text = "";
  for (const [index, { character, style }] of cells.entries()) {
    text += character;
    if (cells[index + 1]?.style === style) continue;
    const span = style !== PLAIN && h("span", null, text);
    if (span) Object.assign(span.style, cssOf(style));
    children.push(span || text);
    text = "";
  }
  return children;
}

/**
 * Replaces the content of `place`, a `pre` of the class `terminal`, with an empty screen.
 * @param {HTMLElement} place
 */
export function terminal(place) {
  const screen = new Screen();
  const [note, rows] = [h("span", { class: "note" }), h("span", { class: "screen" })];
  place.replaceChildren(note, rows);
  const showLines = list(rows, (/** @type {Line} */ line) => line, (/** @type {Line} */ line) => {
    const element = h("span");
    let shownEnd = "";
    const update = () => {
      const end = line === screen.lines.at(-1) ? "" : "\n";
      if (line.isChanged || end !== shownEnd) element.replaceChildren(...stretchesOf(line), end);
      [line.isChanged, shownEnd] = [false, end];
    };
    return { element, update };
  });
  let [timer, nextDraw] = [0, 0];

  function draw() {
    clearTimeout(timer);
    timer = 0;
    const began = performance.now();
    const isFollowing = place.scrollHeight - place.scrollTop - place.clientHeight < NEAR_END;
    note.textContent = screen.isCut ? t("console.cut") : "";
    showLines(screen.lines);
    if (isFollowing) place.scrollTop = place.scrollHeight;
    // A slow device draws less often, so that it can still react to Stop.
    nextDraw = began + Math.max(DRAW_MS, 4 * (performance.now() - began));
  }

  return {
    /** @param {string} text */
    write(text) {
      screen.write(text);
      timer ||= window.setTimeout(draw, nextDraw - performance.now());
    },
    /** Shows everything that has been written, without delay. */
    draw,
  };
}
