// Runs the program in the console, as `node handler.js` would. It takes the place of calls.js.
require("../calls/origin.js");
const input = require("../calls/input.js");
const hooks = require("../node/hooks.js");
const host = require("../node/host.js");
const { open } = /** @type {any} */ (require("../node/loader.js"));
const pending = require("../node/pending.js");
const process = require("../node/process.js");
const { keyboard } = require("./keyboard.js");
const { attach } = require("./streams.js");

const { terminal } = host;
const check = terminal.isCheck ? require("./check.js") : undefined;
const HANDLER_HINT = "handler.js defines a handler, which only runs when the function is called. Send it a request to try it.\n";

/** The rejected promises that have no handler yet. @type {Map<unknown, unknown>} */
const rejected = new Map();
/** Whether the file is waiting in a top-level `await`. */
let isWaiting = false;
let isExiting = false;

/** @param {number} code @returns {never} */
function exit(code) {
  process.exitCode = code;
  if (!isExiting) {
    isExiting = true;
    process.emit("exit", code);
  }
  check?.report();
  return terminal.exit(process.exitCode & 255);
}

/** @param {unknown} reason */
function fail(reason) {
  check?.excuse(reason);
  const { headers, content } = require("../calls/failures.js").explained(500, reason);
  const traceback = reason instanceof Error ? `${reason}${require("../node/inspect.js").framesOf(reason)}\n` : content;
  host.write(traceback, true);
  terminal.reportFailure(headers.map((pair) => pair.join(": ")).join("\n"), content);
  exit(1);
}

function awaitInterrupt() {
  pending.begin(terminal.awaitInterrupt, () => {
    awaitInterrupt();
    if (!process.emit("SIGINT", "SIGINT")) terminal.exit(130);
  });
}

/** @param {string} event */
function catchInterrupts(event) {
  if (event !== "SIGINT") return;
  process.off("newListener", catchInterrupts);
  awaitInterrupt();
}

function start() {
  const main = open("handler.js", true);
  const finish = () => {
    isWaiting = false;
    const hasExports = typeof main.exports === "function" || Object.keys(main.exports ?? {}).length > 0;
    if (hasExports && require("../calls/handler.js").handlerOf(main)) host.write(HANDLER_HINT, true);
  };
  isWaiting = true;
  if (main.ready) main.ready.then(finish, fail);
  else finish();
}

/** Runs whenever no promise jobs are left, and returns whether it may have added some. */
function idle() {
  const reasons = [...rejected.values()];
  rejected.clear();
  for (const reason of reasons) if (!process.emit("unhandledRejection", reason)) hooks.uncaught(reason);
  if (reasons.length > 0 || !pending.isIdle()) return reasons.length > 0;
  return isWaiting ? fail(new (require("../calls/mistake.js").Mistake)("never-finishes")) : exit(Number(process.exitCode ?? 0));
}

hooks.exit = exit;
hooks.uncaught = (error) => process.emit("uncaughtException", error) || fail(error);
hooks.input = () => keyboard.rest();
// The whole run counts as one call, so a job can start at any time.
hooks.callNumber = () => 1;
input.standard = keyboard;
input.addGlobals((question = "") => {
  if (check) return check.ask(question);
  host.write(String(question), false);
  return keyboard.line();
});
process.argv.push(...terminal.args);
process.on("newListener", catchInterrupts);
attach(process);

module.exports = {
  load: () => pending.guarded(start),
  settle: pending.settle,
  idle,
  /** @param {number} _call @param {unknown} reason */
  broken: (_call, reason) => fail(reason),
  /** @param {unknown} promise @param {unknown} reason @param {boolean} isHandled */
  reject: (promise, reason, isHandled) => void (isHandled ? rejected.delete(promise) : rejected.set(promise, reason)),
};
