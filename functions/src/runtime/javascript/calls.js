// Decides how a function's code is run, and handles the events that javascript.rs reports.
//
// A handler of the form `(event, context)` is loaded once, in the main engine. For each call of a script or a classic handler, the
// main engine starts another one (isolated.rs), in which `host.isolated` is "script" or "classic". It is "trial" if that
// engine only imports a classic handler.
require("./calls/origin.js");
const { Call } = require("./calls/call.js");
const { Log } = require("./calls/log.js");
const owner = require("./calls/owner.js");
const hooks = require("./node/hooks.js");
const host = require("./node/host.js");
const pending = require("./node/pending.js");

const { handler_template, RAW_BODY, content_type: contentType } = Object.fromEntries(host.environment);
const template = handler_template || "bramble";
const settings = { template, isExpress: template === "node22", isRaw: RAW_BODY === "true", contentType };

const mistake = (id, values) => new (require("./calls/mistake.js").Mistake)(id, values);

/** The call that the running code belongs to, if it has no response yet. */
const current = () => (host.isolated ? [...Call.open.values()][0] : owner.call?.isOpen ? owner.call : undefined);

/** The log of code that belongs to no open call. */
const background = new Log();
hooks.write = (content, isError) => (current()?.log ?? background).write(content, isError);
hooks.header = (wanted) => (current() ?? owner.call)?.header(wanted);
hooks.callNumber = () => (current()?.isTrial ? undefined : current()?.number);
hooks.uncaught = (error) => uncaught(error, owner.call, "uncaughtException");
hooks.exit = () => {
  throw mistake("exit-in-handler");
};

// Loading

/** "script", "classic" or "handler", once it is known. */
let kind;
/** The handler, and whether it takes a callback in place of the context. */
let loaded;

/** Works out the kind from the source code alone, because running a script would have side effects. */
function inspect() {
  const { codeOf, exportedLiteral, exportsHandler, signature } = require("./calls/source.js");
  let code;
  try {
    code = codeOf(host.decode(host.files.read("handler.js"), false));
  } catch (error) {
    throw typeof error === "number" ? mistake("no-file", { file: "handler.js" }) : error;
  }
  if (!exportsHandler(code)) return "script";
  const literal = template === "node" && exportedLiteral(code);
  if (literal && signature(literal, true).classic) return "classic";
  owner.follow();
  return "handler";
}

/** Loads a handler, and then runs `next`. Returns a promise if the file uses `await` outside a function. */
function load(next = () => {}) {
  if (!["bramble", "node22", "node"].includes(template)) throw mistake("template", { value: template });
  kind ??= inspect();
  if (kind !== "handler" || loaded) return next();
  let module;
  try {
    module = require("./node/loader.js").open("handler.js");
  } catch (error) {
    // A classic handler may need the request's variables in order to load.
    if (template !== "node") throw error;
    kind = "classic";
    return next();
  }
  const finish = () => {
    const handler = require("./calls/handler.js").handlerOf(module);
    if (!handler) throw mistake("no-handler");
    const { codeOf, signature } = require("./calls/source.js");
    const { classic, callsSecond } = signature(codeOf(Function.prototype.toString.call(handler)), template === "node", require("./node/loader.js").sources.values());
    if (classic) kind = "classic";
    loaded = { handler, callsSecond };
    next();
  };
  return module.ready ? module.ready.then(finish) : finish();
}

// Calls

function call(number, head, content) {
  if (host.isolated === "trial") return trial(number);
  if (head.includes("\nx-bramble-task: ")) {
    hooks.isWorker = true;
    return require("./jobs/worker.js").respond((owner.call = new Call(number, head, content)));
  }
  if (kind === "script" || kind === "classic") return host.isolate(kind, number, head, content);
  const one = (owner.call = new Call(number, head, content));
  const next = () => {
    if (kind === "handler") return require("./calls/handler.js").run(one, loaded.handler, loaded.callsSecond, settings);
    one.log.flush();
    if (Call.open.delete(number)) host.isolate(kind, number, head, content);
  };
  try {
    if (host.isolated) require("./calls/script.js").run(one, host.isolated === "script", settings);
    else load(next)?.catch((error) => one.fail(error));
  } catch (error) {
    one.fail(error);
  }
}

/** Responds to a call that takes too long. `stack` is where its code was interrupted, or empty. */
function stop(number, limit, stack) {
  const head = host.stopIsolated?.(number, limit);
  const one = head ? new Call(number, head, "") : Call.open.get(number);
  if (!one) return;
  const [running, waiting] = [stack || one.interruptedAt || "", pending.waiting()];
  const frames = (running || waiting).replace(/^.*<bramble>.*\n?/gm, "");
  one.report(`Stopped after ${limit}:\n${frames}`.trimEnd());
  one.respond(require("./calls/failures.js").timedOut(limit, running, waiting));
}

/** An error that code cannot catch, such as a lack of memory, has left calls without a response: `number`, or all if it is 0. */
function broken(number, reason) {
  const known = current() ?? Call.open.get(number);
  for (const one of known ? [known] : number ? [] : [...Call.open.values()]) one.fail(reason);
}

/** Handles an error that no code has caught. It fails the call that caused it or, if that is not known, the only open one. */
function uncaught(reason, cause, event) {
  if (require("./node/process.js").emit(event, reason)) return;
  const one = cause ?? (Call.open.size === 1 ? [...Call.open.values()][0] : undefined);
  if (one?.isOpen && !one.isTrial) one.fail(reason);
  else background.write(`${require("./node/format.js").format("Uncaught exception:", reason)}\n`, true);
}

/** The rejected promises that have no handler yet. */
const rejected = new Map();

function reject(promise, reason, isHandled) {
  if (isHandled) rejected.delete(promise);
  else rejected.set(promise, [reason, owner.call]);
}

function reportRejections() {
  const unhandled = [...rejected.values()];
  rejected.clear();
  for (const [reason, cause] of unhandled) pending.guarded(() => uncaught(reason, cause, "unhandledRejection"));
}

/** Runs whenever no promise jobs are left, and returns whether it may have added some. While `isStopping`, no call counts as finished. */
function idle(isStopping) {
  owner.call = undefined;
  const hasRejections = rejected.size > 0;
  if (hasRejections) reportRejections();
  background.flush();
  if (hasRejections || Call.open.size === 0) return hasRejections;
  for (const one of pending.isIdle() && !isStopping ? Call.open.values() : []) {
    try {
      if (!one.interruptedAt) one.onIdle();
    } catch (error) {
      one.fail(error);
    }
  }
  return false;
}

/** Loads the code ahead of the first call. If that fails, the first call tries again and reports the error. */
const prepare = () => void load()?.catch(() => {});

/** Responds with the error that every call would meet while loading the code, or with nothing. */
function trial(number) {
  const { pass, fail, readScript, importClassic } = require("./calls/trial.js");
  const one = (owner.call = Object.assign(new Call(number, "GET\n/", ""), { isTrial: true }));
  const next = () => {
    if (kind === "script") readScript();
    if (kind !== "classic" || loaded) return pass(one);
    one.log.flush();
    if (Call.open.delete(number)) host.isolate("trial", number, "GET\n/", "");
  };
  try {
    if (host.isolated) importClassic(one);
    else load(next)?.catch((error) => fail(one, error));
  } catch (error) {
    fail(one, error);
  }
}

module.exports = { load: prepare, trial, call, stop, broken, settle: pending.settle, reject, idle };
