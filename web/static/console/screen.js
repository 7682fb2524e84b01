// Turns a program's output into lines of styled characters. Escape sequences can only colour, move and erase, and all others are
// dropped. Wrapping is left to the browser, except for programs that read single keys or use the full screen, as curses does.

import { PLAIN, restyle } from "./colours.js";

/** @import { Style } from "./colours.js" */
/** @typedef {{ cells: { character: string, style: Style }[], isChanged: boolean }} Line */

/** The cursor can reach this many of the last lines. */
export const ROWS = 40;
/** The size that full-screen programs usually assume. */
export const FULL_SIZE = { rows: 24, columns: 80 };
/** The furthest column that an escape sequence can move the cursor to. */
const MAX_COLUMN = 250;
const MAX_LINE_LENGTH = 4000;
const MAX_LINES = 2000;
const MAX_CHARACTERS = 100_000;
const APPLICATION_KEYS = 1;
const WRAPPING = 7;
const VISIBLE_CURSOR = 25;
const FULL_SCREEN = 1049;
const BLANK = { character: " ", style: PLAIN };
/** The line-drawing characters that replace those from "`" to "~". */
const DRAWING = "◆▒␉␌␍␊°±␤␋┘┐┌└┼⎺⎻─⎼⎽├┤┴┬│≤≥π≠£·";
/** The characters that take two columns. */
const WIDE = /[\p{Emoji_Presentation}\u2e80-\ua4cf\uac00-\ud7a3\uff01-\uff60]/u;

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
  /** The column at which lines wrap, if the program relies on that. @type {number | undefined} */
  wrapAt;
  /** The private modes that are on. */
  #modes = new Set([WRAPPING, VISIBLE_CURSOR]);
  /** The ordinary screen, while the full one covers it. @type {[Line[], number, number, boolean] | undefined} */
  #covered;
  /** The first and last row of the full screen that scroll. */
  #region = [0, FULL_SIZE.rows - 1];
  #isDrawing = false;
  #isInserting = false;
  #lastPrinted = "";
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
      else if (parameters.startsWith("?") && "hl".includes(command)) parameters.slice(1).split(";").forEach((mode) => this.#setMode(Number(mode), command === "h"));
      if (this.lines.length > 2 * MAX_LINES) this.#trim();
    }
    this.#trim();
  }

  get isFull() {
    return Boolean(this.#covered);
  }

  get hasApplicationKeys() {
    return this.#modes.has(APPLICATION_KEYS);
  }

  /** The cursor's position, unless it is hidden or the input field replaces it. */
  get cursor() {
    return (this.isFull || this.wrapAt) && this.#modes.has(VISIBLE_CURSOR) ? { line: this.lines[this.#row], column: this.#column } : undefined;
  }

  /** @param {number} mode @param {boolean} isOn */
  #setMode(mode, isOn) {
    if (!isOn) this.#modes.delete(mode);
    else if (mode <= VISIBLE_CURSOR) this.#modes.add(mode);
    if (mode !== FULL_SCREEN || isOn === this.isFull) return;
    const next = this.#covered ?? [Array.from({ length: FULL_SIZE.rows }, emptyLine), 0, 0, false];
    this.#covered = isOn ? [this.lines, this.#row, this.#column, this.isCut] : undefined;
    [this.lines, this.#row, this.#column, this.isCut] = next;
    this.#region = [0, FULL_SIZE.rows - 1];
    for (const line of this.lines) line.isChanged = true;
  }

  get #width() {
    return this.isFull ? FULL_SIZE.columns : this.wrapAt ?? MAX_LINE_LENGTH;
  }

  /** Returns erased cells, which on the full screen have the current background. @param {number} length */
  #blanks(length) {
    const { ground } = this.#style;
    return Array(clamp(length, 0, this.#width)).fill(this.isFull && ground ? { character: " ", style: { ground } } : BLANK);
  }

  #erasedLine() {
    return { cells: this.#blanks(this.isFull && this.#style.ground ? this.#width : 0), isChanged: true };
  }

  /** Replaces `count` cells at the cursor. @param {number} count @param {Line["cells"]} added */
  #splice(count, added) {
    const cells = this.#edit();
    while (cells.length < this.#column) cells.push(BLANK);
    cells.splice(this.#column, count, ...added);
    cells.length = Math.min(cells.length, this.isFull ? FULL_SIZE.columns : MAX_LINE_LENGTH);
  }

  /** Moves the full screen's lines from `first` on up, or down if `count` is negative. @param {number} first @param {number} count */
  #scroll(first, count) {
    const [top, last] = this.#region;
    if (!this.isFull || first < top) return;
    for (let left = Math.min(Math.abs(count), last - first + 1); left > 0; left -= 1) {
      this.lines.splice(count > 0 ? first : last, 1);
      this.lines.splice(count > 0 ? last : first, 0, this.#erasedLine());
    }
  }

  #lineFeed() {
    if (!this.isFull) this.lines[++this.#row] ??= emptyLine();
    else if (this.#row === this.#region[1]) this.#scroll(this.#region[0], 1);
    else this.#move(this.#row + 1, this.#column);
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
    for (const character of this.isFull ? text.normalize() : text) {
      if (this.isFull && /\p{Mn}/u.test(character)) continue;
      if (this.#column >= this.#width) this.#control(this.#modes.has(WRAPPING) ? "\x1bE" : "\b");
      const added = [{ character: (this.#isDrawing && DRAWING[character.charCodeAt(0) - 0x60]) || character, style: this.#style }];
      if (this.isFull && WIDE.test(character)) added.push({ character: "", style: this.#style });
      this.#splice(this.#isInserting ? 0 : added.length, added);
      this.#column += added.length;
      this.#lastPrinted = character;
    }
  }

  /** @param {number} row Counted from the top of the screen. @param {number} column */
  #move(row, column) {
    this.#row = this.#top + clamp(row, 0, (this.isFull ? FULL_SIZE.rows : ROWS) - 1);
    while (this.lines.length <= this.#row) this.lines.push(emptyLine());
    this.#column = clamp(column, 0, this.isFull ? FULL_SIZE.columns - 1 : MAX_COLUMN);
  }

  /** @param {string} token */
  #control(token) {
    switch (token) {
      case "\n": case "\x1bE":
        this.#lineFeed();
        if (!this.isFull || token !== "\n") this.#column = 0;
        break;
      case "\x1bM": this.#command(this.#row === this.#region[0] ? "T" : "A", []); break;
      case "\x1b(0": this.#isDrawing = true; break;
      case "\x1b(B": this.#isDrawing = false; break;
      case "\r": this.#column = 0; break;
      case "\b": this.#column = Math.max(0, this.#column - 1); break;
      case "\t": this.#column += 8 - (this.#column % 8); break;
      case "\x1b7": this.#command("s", []); break;
      case "\x1b8": this.#command("u", []); break;
      case "\x1bc":
        this.#style = PLAIN;
        this.#setMode(FULL_SCREEN, false);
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
      case "Z": this.#move(row, (Math.ceil(column / 8) - count) * 8); break;
      case "X": this.#splice(count, this.#blanks(Math.min(count, MAX_COLUMN))); break;
      case "@": this.#splice(0, this.#blanks(Math.min(count, MAX_COLUMN))); break;
      case "P":
        this.#splice(count, []);
        this.#edit().push(...this.#erasedLine().cells.slice(this.#edit().length));
        break;
      case "b": this.#print(this.#lastPrinted.repeat(Math.min(count, MAX_COLUMN))); break;
      case "L": this.#scroll(row, -count); break;
      case "M": this.#scroll(row, count); break;
      case "S": this.#scroll(this.#region[0], count); break;
      case "T": this.#scroll(this.#region[0], -count); break;
      case "r":
        this.#region = [count, numbers[1] || Infinity].map((number) => Math.min(number, FULL_SIZE.rows) - 1);
        if (this.isFull) this.#move(0, 0);
        break;
      case "h": case "l":
        if (count === 4) this.#isInserting = command === "h";
        break;
      case "m": this.#style = restyle(this.#style, numbers);
    }
  }

  /** @param {number} part 0 is from the cursor, 1 is up to the cursor, and 2 is everything. */
  #eraseLine(part) {
    const { cells } = this.#erasedLine();
    if (part === 1) this.#edit().splice(0, this.#column + 1, ...this.#blanks(this.#column + 1));
    else if (part !== 0) this.#edit().splice(0, Infinity, ...cells);
    else if (cells.length) this.#splice(Infinity, cells);
    else this.#edit().splice(this.#column);
  }

  /** @param {number} part As for a line. */
  #eraseScreen(part) {
    if (this.isFull) {
      this.#eraseLine(part);
      this.lines = this.lines.map((line, row) => ((part !== 0 && row < this.#row) || (part !== 1 && row > this.#row) ? this.#erasedLine() : line));
    } else if (part === 2 || (part === 0 && this.#row === this.#top && this.#column === 0)) {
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
