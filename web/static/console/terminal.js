// Shows a process's output as text, in the editor's console and for an app's commands.

import { h, list, set } from "../dom.js";
import { t } from "../texts.js";
import { PLAIN, cssOf } from "./colours.js";
import { Screen } from "./screen.js";

/** @import { Line } from "./screen.js" */

/** The minimum time between two redraws. */
const DRAW_MS = 30;
/** Within this many pixels of the end, the view follows new output. */
const NEAR_END = 24;

/** curses fills the unused part of the screen with black spaces. @param {Line["cells"][number]} cell */
const isVisible = ({ character, style: { ground = "#000", inverse = false } }) => character !== " " || ground !== "#000" || inverse;

/** Returns the children of a line, with the cursor before `column`. @param {Line} line @param {number} column */
function withCursor({ cells }, column) {
  const gap = " ".repeat(Math.max(0, column - cells.length));
  return [...stretchesOf({ cells: cells.slice(0, column) }), gap, h("span", { class: "cursor" }), ...stretchesOf({ cells: cells.slice(column) })];
}

/** Returns one child for each stretch of a line that has the same style. @param {Pick<Line, "cells">} line */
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
    let hadCursor = false;
    const update = () => {
      const end = line === screen.lines.at(-1) ? "" : "\n";
      const { cursor } = screen;
      if (cursor?.line === line) element.replaceChildren(...withCursor(line, cursor.column), end);
      else if (line.isChanged || hadCursor || end !== shownEnd) element.replaceChildren(...stretchesOf(line), end);
      hadCursor = cursor?.line === line;
      [line.isChanged, shownEnd] = [false, end];
    };
    return { element, update };
  });
  let [timer, nextDraw] = [0, 0];
  /** The part of the full screen that has been used. It only grows, so that the text keeps its size. */
  const used = { rows: 1, columns: 1 };

  /** Returns the used lines of the full screen, and lets the style sheet scale them to fit. */
  function fitFullScreen() {
    const widths = screen.lines.map(({ cells }) => cells.map(isVisible).lastIndexOf(true) + 1);
    used.rows = Math.max(used.rows, ...widths.map((width, row) => width && row + 1));
    used.columns = Math.max(used.columns, ...widths);
    for (const [name, value] of Object.entries({ ...used, width: place.offsetWidth, height: place.offsetHeight })) place.style.setProperty(`--${name}`, String(value));
    return screen.lines.slice(0, used.rows);
  }

  function draw() {
    clearTimeout(timer);
    timer = 0;
    const began = performance.now();
    const isFollowing = place.scrollHeight - place.scrollTop - place.clientHeight < NEAR_END;
    note.textContent = screen.isCut ? t("console.cut") : "";
    place.classList.toggle("full-screen", screen.isFull);
    // A screen reader would otherwise read out every frame of a game.
    set(place, "aria-live", screen.isFull && "off");
    showLines(screen.isFull ? fitFullScreen() : screen.lines);
    if (isFollowing) place.scrollTop = place.scrollHeight;
    // A slow device draws less often, so that it can still react to Stop.
    nextDraw = began + Math.max(DRAW_MS, 4 * (performance.now() - began));
  }

  return {
    screen,
    /** @param {string} text */
    write(text) {
      screen.write(text);
      timer ||= window.setTimeout(draw, nextDraw - performance.now());
    },
    /** Shows everything that has been written, without delay. */
    draw,
  };
}
