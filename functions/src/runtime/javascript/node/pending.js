// Tracks what the code is waiting for: timers, requests and the callbacks of `process.nextTick`.
const hooks = require("./hooks.js");
const host = require("./host.js");

/** The callbacks of the host's running tasks. @type {Map<number, (finished: host.Finished) => void>} */
const tasks = new Map();
let lastId = 0;

/** The timers and requests that keep a script running, each with the stack that started it. @type {Map<unknown, string>} */
const holds = new Map();

/** @type {(() => void)[]} */
const ticks = [];

/** Runs a callback that has no caller to catch its errors. @param {() => void} callback */
function guarded(callback) {
  try {
    callback();
  } catch (error) {
    hooks.uncaught(error);
  }
}

/** Starts a task of the host and returns its id. @param {(id: number) => void} start @param {(finished: host.Finished) => void} done */
function begin(start, done) {
  const id = (lastId = (lastId + 1) >>> 0);
  start(id);
  tasks.set(id, done);
  return id;
}

/** @param {number} id */
function cancel(id) {
  if (tasks.delete(id)) host.cancel(id);
}

/** Continues the code that waits for a task. @param {host.Finished} finished */
function settle(finished) {
  const done = tasks.get(finished.id);
  tasks.delete(finished.id);
  guarded(() => done?.(finished));
  runTicks();
}

/** @param {() => void} callback */
function nextTick(callback) {
  if (ticks.push(hooks.bind(callback)) === 1) Promise.resolve().then(runTicks);
}

/** Runs the callbacks of `nextTick` now, which is ahead of promise jobs as in Node.js. */
function runTicks() {
  for (let tick; (tick = ticks.shift()); ) guarded(tick);
}

/**
 * Wraps an asynchronous function so that its errors include the caller's lines, which the engine forgets while it waits.
 * @template {unknown[]} A @template R @param {(...values: A) => Promise<R>} work @returns {(...values: A) => Promise<R>}
 */
function located(work) {
  return (...values) => {
    const { stack } = new Error();
    return work(...values).catch((error) => {
      if (error instanceof Error) Reflect.defineProperty(error, "stack", { value: `${error.stack}${stack}`, writable: true, configurable: true });
      throw error;
    });
  };
}

/** Returns whether no timer or request keeps a script running. */
const isIdle = () => holds.size === 0;

/** Returns the stack that started the oldest timer or request. */
const waiting = () => holds.values().next().value ?? "";

module.exports = { begin, cancel, settle, holds, guarded, nextTick, runTicks, located, isIdle, waiting };
