// One call, from its request to its response.
const { asText } = require("../node/bytes.js");
const host = require("../node/host.js");
const { Log } = require("./log.js");
const { isFromEngine } = require("./origin.js");
const { parse } = require("./request.js");

const nothing = () => {};

class Call {
  /** The calls that have no response yet, by their number. @type {Map<number, Call>} */
  static open = new Map();

  /** The handler's second argument, until the call has a response. @type {{statusCode: number, headerValues: any} | undefined} */
  context;
  /** Runs when no timer or request is pending. */
  onIdle = nothing;
  /** Runs before an error is logged. */
  onFailure = nothing;
  /** The stack at the time limit. */
  interruptedAt = "";
  /** Whether there is no request, because the code is only being tried (trial.js). */
  isTrial = false;

  /** @param {number} number @param {string} head @param {host.Content} content */
  constructor(number, head, content) {
    this.number = number;
    this.request = parse(head, content);
    this.log = new Log(this.header("x-function-run"));
    Call.open.set(number, this);
  }

  get isOpen() {
    return Call.open.has(this.number);
  }

  /** Returns the status that the handler has set. */
  status() {
    return this.context ? this.context.statusCode : 200;
  }

  /** Returns the first value of a request header. @param {string} name */
  header(name) {
    const { names, values } = this.request;
    const index = names.indexOf(name);
    return index < 0 ? undefined : values[index];
  }

  /** Sends the response, unless the call already has one. @param {import("./response.js").Reply} reply */
  respond({ status, headers, content }) {
    if (!Call.open.delete(this.number)) return;
    // Without a cycle of references, the call's memory is freed at once and needs no garbage collection.
    this.context = undefined;
    this.onIdle = nothing;
    this.log.close();
    host.answer(this.number, asText(headers.reduce((head, pair) => `${head}\n${pair[0]}: ${pair[1]}`, `${status ?? ""}`)), content);
  }

  /** Logs an error. @param {unknown} reason */
  report(reason) {
    this.onFailure();
    this.log.flush();
    this.log.write(`${require("../node/format.js").format(reason)}\n`, true);
  }

  /**
   * Logs an error and responds with its explanation. A status that the handler has set for a failure is kept.
   * @param {unknown} reason
   */
  fail(reason, status = this.status() >= 400 ? this.status() : 500) {
    // Some promises catch the interruption at the time limit. The request to stop the call follows.
    if (reason instanceof Error && reason.name === "InternalError" && reason.message === "interrupted" && isFromEngine(reason)) {
      this.interruptedAt = String(reason.stack);
      return;
    }
    this.report(reason);
    if (this.isOpen) this.respond(require("./failures.js").explained(status, reason));
  }
}

module.exports = { Call };
