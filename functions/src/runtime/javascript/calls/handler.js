// Calls a handler of the form `(event, context)`.
const { eventOf } = require("./request.js");
const { TEXT, replyOf } = require("./response.js");

/** @typedef {InstanceType<typeof import("./call.js").Call>} Call */
/** @typedef {{template: string, isExpress: boolean, isRaw: boolean, contentType?: string}} Settings */

/** As in OpenFaaS's templates for Node.js. */
class Context {
  #done;
  statusCode = 200;
  headerValues = {};

  /** @param {(reason: unknown, value?: unknown) => void} done */
  constructor(done) {
    this.#done = done;
  }
  /** @param {number} [code] */
  status(code) {
    if (!code) return this.statusCode;
    this.statusCode = code;
    return this;
  }
  /** @param {object} [values] */
  headers(values) {
    if (!values) return this.headerValues;
    this.headerValues = values;
    return this;
  }
  /** @param {unknown} value */
  succeed(value) {
    this.#done(undefined, value);
  }
  /** @param {unknown} reason */
  fail(reason) {
    this.#done(reason || "the function failed");
  }
}

/**
 * Responds to a failure that the handler has reported instead of throwing it.
 * @param {Call} call @param {unknown} reason @param {Settings} settings
 */
function refuse(call, reason, { isExpress, template }) {
  const status = Number(call.status()) === 200 ? 500 : call.status();
  if (reason instanceof Error && !isExpress) return call.fail(reason, status);
  call.report(reason);
  const text = reason instanceof Error ? String(reason) : require("./failures.js").shown(reason);
  const reply = replyOf(isExpress ? text : `${text}\n`, { statusCode: status, headerValues: isExpress ? {} : { "content-type": TEXT } }, template);
  // The handler has chosen the words of any other reason.
  call.respond(reason instanceof Error ? { ...reply, headers: [...reply.headers, require("./failures.js").FAILED] } : reply);
}

/**
 * Returns the handler that a module exports, if there is one.
 * @param {{exports: any, namespace?: any}} module
 * @returns {Function | undefined}
 */
function handlerOf({ exports, namespace }) {
  const main = namespace?.default ?? exports;
  return [main, main?.default, main?.handler, main?.handle, exports?.handler, exports?.handle].find((one) => typeof one === "function");
}

/**
 * @param {Call} call
 * @param {Function} handler
 * @param {boolean} callsSecond Whether the handler expects the callback in place of the context.
 * @param {Settings} settings
 */
function run(call, handler, callsSecond, settings) {
  let event;
  try {
    event = eventOf(call.request, settings);
  } catch (error) {
    if (!(error instanceof require("./mistake.js").Mistake)) throw error;
    return call.respond(require("./failures.js").failure(400, error));
  }
  /** @param {unknown} reason @param {unknown} [value] */
  const done = (reason, value) => {
    try {
      if (reason) refuse(call, reason, settings);
      else if (call.context && call.isOpen) call.respond(replyOf(value, call.context, settings.template));
    } catch (error) {
      call.fail(error, 500);
    }
  };
  const context = (call.context = new Context(done));
  const result = handler(event, callsSecond ? done : context, done);
  if (result === undefined && (handler.length > 2 || callsSecond)) {
    // The handler may use the callback later. The template does not require it to.
    if (settings.isExpress) call.onIdle = () => done(undefined);
    return;
  }
  Promise.resolve(result).then((value) => done(undefined, value), (reason) => call.fail(reason));
}

module.exports = { handlerOf, refuse, run };
