// Writes whole lines to the log, and tags them with the id of the editor's run.
const { asText } = require("../node/bytes.js");
const host = require("../node/host.js");

/** Longer lines are split here, because the watchdog would split them without repeating the tag. */
const TAGGED_LINE = /[^\n]{1,4000}\n?|\n/gu;
/** The most characters that wait for the end of their line. */
const LONGEST_REST = 64 * 1024;

class Log {
  /** The unfinished lines of standard output and standard error. */
  #rest = ["", ""];
  #run;

  /** @param {string} [run] The request's `X-Function-Run`. */
  constructor(run = "") {
    this.#run = run && /^[\da-f]{8,32}$/i.test(run) ? run : "";
  }

  /** @param {string | Uint8Array} content @param {boolean} isError */
  write(content, isError) {
    const text = asText(content);
    const stream = Number(isError);
    const end = text.lastIndexOf("\n") + 1;
    if (end > 0) this.#send(this.#rest[stream] + text.slice(0, end), isError);
    this.#rest[stream] = end > 0 ? text.slice(end) : this.#rest[stream] + text;
    if (this.#rest[stream].length > LONGEST_REST) this.flush();
  }

  /** Ends the unfinished lines. */
  flush() {
    if (this.#rest[0]) this.write("\n", false);
    if (this.#rest[1]) this.write("\n", true);
  }

  /** Marks the end of the run. */
  close() {
    this.flush();
    if (this.#run) host.write(`[run ${this.#run}]\n`, false);
  }

  /** @param {string} lines @param {boolean} isError */
  #send(lines, isError) {
    const tagged = (/** @type {string} */ line) => `[run ${this.#run}] ${line}${line.endsWith("\n") ? "" : "\n"}`;
    host.write(this.#run ? lines.replace(TAGGED_LINE, tagged) : lines, isError);
  }
}

module.exports = { Log };
