// Turns a program's output into lines of styled characters. Escape sequences can only colour, move and erase, and all others are
// dropped. Wrapping is left to the browser.

import { PLAIN, restyle } from "./colours.js";

/** @import { Style } from "./colours.js" */
/** @typedef {{ cells: { character: string, style: Style }[], isChanged: boolean }} Line */

/** The cursor can reach this many of the last lines. */
export const ROWS = 40;
/** The furthest column that an escape sequence can move the cursor to. */
const MAX_COLUMN = 250;
const MAX_LINE_LENGTH = 4000;
const MAX_LINES = 2000;
const MAX_CHARACTERS = 100_000;
const BLANK = { character: " ", style: PLAIN };

/* eslint-disable no-control-regex -- Escape sequences consist of control characters. */
const TOKEN = /\x1b\[([0-?]{0,99})[ -/]?([@-~])|\x1b\][^\x07\x1b\n]{0,2000}(?:\x07|\x1b\\)|\x1b[ -/]?[0-~]|([^\0-\x1f\x7f-\x9f]+)|[^]/g;
const UNFINISHED = /\x1b(\[[0-?]{0,99}[ -/]?|\][^\x07\x1b\n]{0,2000}\x1b?|[ -/])?$/;
/* eslint-enable no-control-regex */

/** @returns {Line} */
const emptyLine = () => ({ cells: [], isChanged: true });
/** @type {(value: number, min: number, max: number) => number} */
const clamp = (value, min, max) => Math.max(min, Math.min(value, max));

export class Screen {
  lines = [emptyLine()];
  /** Whether old lines have been dropped. */
  isCut = false;
  #row = 0;
  #column = 0;
  #saved = [0, 0];
  #style = PLAIN;
  /** The start of an escape sequence whose end has not arrived. */
  #unfinished = "";

  /** @param {string} output */
  write(output) {
    const text = this.#unfinished + output;
    this.#unfinished = UNFINISHED.exec(text)?.[0] ?? "";
    for (const [token, parameters, command, printable] of text.slice(0, text.length - this.#unfinished.length).matchAll(TOKEN)) {
      if (printable) this.#print(printable);
      else if (!command) this.#control(token);
      else if (/^[\d;]*$/.test(parameters)) this.#command(command, parameters.split(";").map(Number));
      if (this.lines.length > 2 * MAX_LINES) this.#trim();
    }
    this.#trim();
  }

  get #top() {
    return Math.max(0, this.lines.length - ROWS);
  }

  /** Returns the cells of the cursor's line, which will be drawn again. */
  #edit() {
    const line = this.lines[this.#row];
    line.isChanged = true;
    return line.cells;
  }

  /** @param {string} text */
  #print(text) {
    for (const character of text) {
      if (this.#column >= MAX_LINE_LENGTH) this.#control("\n");
      const cells = this.#edit();
      while (cells.length < this.#column) cells.push(BLANK);
      cells[this.#column++] = { character, style: this.#style };
    }
  }

  /** @param {number} row Counted from the top of the screen. @param {number} column */
  #move(row, column) {
    this.#row = this.#top + clamp(row, 0, ROWS - 1);
    while (this.lines.length <= this.#row) this.lines.push(emptyLine());
    this.#column = clamp(column, 0, MAX_COLUMN);
  }

  /** @param {string} token */
  #control(token) {
    switch (token) {
      case "\n":
        this.lines[++this.#row] ??= emptyLine();
        this.#column = 0;
        break;
      case "\r": this.#column = 0; break;
      case "\b": this.#column = Math.max(0, this.#column - 1); break;
      case "\t": this.#column += 8 - (this.#column % 8); break;
      case "\x1b7": this.#command("s", []); break;
      case "\x1b8": this.#command("u", []); break;
      case "\x1bc":
        this.#style = PLAIN;
        this.#eraseScreen(2);
    }
  }

  /** @param {string} command @param {number[]} numbers */
  #command(command, numbers) {
    const [row, column, count] = [this.#row - this.#top, this.#column, numbers[0] || 1];
    switch (command) {
      case "A": this.#move(row - count, column); break;
      case "B": this.#move(row + count, column); break;
      case "C": this.#move(row, column + count); break;
      case "D": this.#move(row, column - count); break;
      case "E": this.#move(row + count, 0); break;
      case "F": this.#move(row - count, 0); break;
      case "G": this.#move(row, count - 1); break;
      case "d": this.#move(count - 1, column); break;
      case "H": case "f": this.#move(count - 1, (numbers[1] || 1) - 1); break;
      case "s": this.#saved = [row, column]; break;
      case "u": this.#move(this.#saved[0], this.#saved[1]); break;
      case "J": this.#eraseScreen(numbers[0]); break;
      case "K": this.#eraseLine(numbers[0]); break;
      case "m": this.#style = restyle(this.#style, numbers);
    }
  }

  /** @param {number} part 0 is from the cursor, 1 is up to the cursor, and 2 is everything. */
  #eraseLine(part) {
    if (part === 1) this.#edit().fill(BLANK, 0, this.#column + 1);
    else this.#edit().splice(part === 0 ? this.#column : 0);
  }

  /** @param {number} part As for a line. */
  #eraseScreen(part) {
    if (part === 2 || (part === 0 && this.#row === this.#top && this.#column === 0)) {
      [this.lines, this.#row, this.#column, this.isCut] = [[emptyLine()], 0, 0, false];
    } else if (part < 2) {
      this.#eraseLine(part);
      if (part === 0) this.lines.splice(this.#row + 1);
      else for (let row = this.#top; row < this.#row; row += 1) this.lines[row] = emptyLine();
    }
  }

  #trim() {
    let characters = this.lines.reduce((sum, { cells }) => sum + cells.length, 0);
    let count = 0;
    while (count < this.#row && (this.lines.length - count > MAX_LINES || characters > MAX_CHARACTERS)) characters -= this.lines[count++].cells.length;
    this.lines.splice(0, count);
    this.#row -= count;
    this.isCut ||= count > 0;
  }
}
