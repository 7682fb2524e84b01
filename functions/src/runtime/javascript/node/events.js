// The module `events`.
const { coded, checkFunction, aborted } = require("./errors.js");

/** @typedef {Function & {listener?: Function}} Listener */
/** @typedef {string | symbol} Name */

/** The listeners are stored outside the emitter, so that it works even if its constructor never ran. @type {WeakMap<object, Map<Name, Listener[]>>} */
const tables = new WeakMap();
/** @type {WeakMap<object, number>} */
const limits = new WeakMap();

/** @param {object} emitter @returns {Map<Name, Listener[]>} */
function tableOf(emitter) {
  const table = tables.get(emitter) ?? new Map();
  tables.set(emitter, table);
  return table;
}

/** A function rather than a class, because older code inherits with `EventEmitter.call(this)`. @type {any} */
const EventEmitter = function EventEmitter() {};

/** @param {any} emitter @param {Name} name @param {Function} listener @param {{once?: boolean, first?: boolean}} how */
function add(emitter, name, listener, { once, first }) {
  checkFunction("listener", listener);
  const table = tableOf(emitter);
  if (table.has("newListener")) emitter.emit("newListener", name, listener);
  let hasRun = false;
  const single = (/** @type {unknown[]} */ ...values) => {
    if (hasRun) return;
    hasRun = true;
    emitter.removeListener(name, single);
    return listener.apply(emitter, values);
  };
  const added = once ? Object.assign(single, { listener }) : listener;
  const others = table.get(name) ?? [];
  table.set(name, first ? [added, ...others] : [...others, added]);
  return emitter;
}

/** @type {ThisType<any> & Record<string, (...values: any[]) => unknown>} */
const methods = {
  on(name, listener) {
    return add(this, name, listener, {});
  },
  once(name, listener) {
    return add(this, name, listener, { once: true });
  },
  prependListener(name, listener) {
    return add(this, name, listener, { first: true });
  },
  prependOnceListener(name, listener) {
    return add(this, name, listener, { once: true, first: true });
  },
  off(name, listener) {
    checkFunction("listener", listener);
    const table = tableOf(this);
    const all = table.get(name) ?? [];
    const index = all.findLastIndex((one) => one === listener || one.listener === listener);
    if (index < 0) return this;
    if (all.length === 1) table.delete(name);
    else table.set(name, all.toSpliced(index, 1));
    if (table.has("removeListener")) this.emit("removeListener", name, all[index].listener ?? listener);
    return this;
  },
  removeAllListeners(...names) {
    for (const name of names.length > 0 ? names : this.eventNames()) {
      for (const listener of this.rawListeners(name).reverse()) this.removeListener(name, listener);
    }
    return this;
  },
  emit(name, ...values) {
    if (name === "error") this.emit(EventEmitter.errorMonitor, ...values);
    const listeners = tableOf(this).get(name);
    if (!listeners && name === "error") {
      if (values[0] instanceof Error) throw values[0];
      throw coded(Error, "ERR_UNHANDLED_ERROR", `Unhandled error. (${require("./inspect.js").inspect(values[0])})`, { context: values[0] });
    }
    for (const listener of listeners ?? []) listener.apply(this, values);
    return listeners !== undefined;
  },
  rawListeners(name) {
    return [...(tableOf(this).get(name) ?? [])];
  },
  listeners(name) {
    return (tableOf(this).get(name) ?? []).map((one) => one.listener ?? one);
  },
  listenerCount(name, listener) {
    return this.listeners(name).filter((/** @type {Function} */ one) => !listener || one === listener).length;
  },
  eventNames() {
    return [...tableOf(this).keys()];
  },
  setMaxListeners(limit) {
    limits.set(this, limit);
    return this;
  },
  getMaxListeners() {
    return limits.get(this) ?? EventEmitter.defaultMaxListeners;
  },
};
Object.assign(EventEmitter.prototype, methods, { addListener: methods.on, removeListener: methods.off });

/**
 * Listens to an emitter or an `EventTarget` until it fails or the signal aborts. Returns a function that stops listening.
 * @param {any} source @param {Name} name @param {AbortSignal | undefined} signal @param {(...values: unknown[]) => void} receive @param {(error: unknown) => void} fail
 */
function listen(source, name, signal, receive, fail) {
  if (signal?.aborted) throw aborted(signal.reason);
  const abort = () => fail(aborted(signal?.reason));
  const change = (/** @type {string} */ ofEmitter, /** @type {"addEventListener" | "removeEventListener"} */ ofTarget) => {
    source[source.on ? ofEmitter : ofTarget](name, receive);
    if (source.on && name !== "error") source[ofEmitter]("error", fail);
    signal?.[ofTarget]("abort", abort);
  };
  change("on", "addEventListener");
  return () => change("removeListener", "removeEventListener");
}

/** @param {unknown} source @param {Name} name @param {{signal?: AbortSignal}} [options] */
function once(source, name, { signal } = {}) {
  return new Promise((resolve, reject) => {
    const end = (/** @type {(value: unknown) => void} */ settle, /** @type {unknown} */ value) => {
      stop();
      settle(value);
    };
    const stop = listen(source, name, signal, (...values) => end(resolve, values), (error) => end(reject, error));
  });
}

/** @param {unknown} source @param {Name} name @param {{signal?: AbortSignal}} [options] */
function on(source, name, { signal } = {}) {
  /** @type {{values?: unknown[], error?: unknown}[]} */
  const queue = [];
  let wake = () => {};
  const push = (/** @type {typeof queue[0]} */ entry) => {
    queue.push(entry);
    wake();
  };
  const stop = listen(source, name, signal, (...values) => push({ values }), (error) => push({ error }));
  return (async function* () {
    try {
      for (;;) {
        const entry = queue.shift();
        if (!entry) await new Promise((resolve) => (wake = () => resolve(undefined)));
        else if (entry.values) yield entry.values;
        else throw entry.error;
      }
    } finally {
      stop();
    }
  })();
}

module.exports = Object.assign(EventEmitter, {
  ...{ EventEmitter, once, on, defaultMaxListeners: 10, errorMonitor: Symbol("events.errorMonitor") },
  listenerCount: (/** @type {any} */ emitter, /** @type {Name} */ name) => emitter.listenerCount(name),
  getEventListeners: (/** @type {any} */ emitter, /** @type {Name} */ name) => emitter.listeners(name),
  setMaxListeners: (/** @type {number} */ limit, /** @type {object[]} */ ...emitters) => emitters.forEach((one) => limits.set(one, limit)),
});
