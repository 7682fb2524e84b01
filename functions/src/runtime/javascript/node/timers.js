// Timers. They share one wait of the host, so that they always run in the order in which they are due.
const hooks = require("./hooks.js");
const host = require("./host.js");
const pending = require("./pending.js");

/** The active timers, the next one last. @type {{due: number, timer: Timeout, fire: () => void}[]} */
const queue = [];
/** The active timers that have been converted to a number. @type {Map<number, Timeout>} */
const numbered = new Map();
const now = performance.now.bind(performance);
let lastNumber = 0;
let waitId = 0;

function arm() {
  pending.cancel(waitId);
  const next = queue.at(-1);
  if (next) waitId = pending.begin((id) => host.wait(id, Math.max(next.due - now(), 0)), wake);
}

function wake() {
  const next = (queue.at(-1)?.due ?? Infinity) <= now() ? queue.pop() : undefined;
  arm();
  next?.fire();
}

class Timeout {
  #action;
  #delay;
  #repeats;
  #number = ++lastNumber;
  #stack = new Error().stack ?? "";
  #isActive = false;
  #isCleared = false;
  #hasRef = true;

  /** @param {unknown} action @param {unknown[]} values @param {number} delay @param {boolean} repeats */
  constructor(action, values, delay, repeats) {
    if (typeof action !== "function") {
      throw Object.assign(new TypeError("a timer needs a function, such as `() => …`"), { code: "ERR_INVALID_ARG_TYPE" });
    }
    this.#action = hooks.bind(() => action.apply(this, values));
    this.#delay = delay;
    this.#repeats = repeats;
    this.refresh();
  }

  /** @param {boolean} isActive */
  #setActive(isActive) {
    this.#isActive = isActive;
    if (isActive && this.#hasRef) pending.holds.set(this, this.#stack);
    else pending.holds.delete(this);
    if (!isActive) numbered.delete(this.#number);
  }

  #dequeue() {
    const index = this.#isActive ? queue.findLastIndex((entry) => entry.timer === this) : -1;
    if (index >= 0) queue.splice(index, 1);
  }

  #fire() {
    if (this.#repeats) this.#enqueue();
    else this.#setActive(false);
    this.#action();
  }

  #enqueue() {
    const due = now() + this.#delay;
    let [low, high] = [0, queue.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (queue[middle].due > due) low = middle + 1;
      else high = middle;
    }
    queue.splice(low, 0, { due, timer: this, fire: () => this.#fire() });
    this.#setActive(true);
    if (low === queue.length - 1) arm();
  }

  refresh() {
    this.#dequeue();
    if (!this.#isCleared) this.#enqueue();
    return this;
  }
  close() {
    this.#dequeue();
    this.#isCleared = true;
    this.#setActive(false);
    return this;
  }
  ref() {
    this.#hasRef = true;
    this.#setActive(this.#isActive);
    return this;
  }
  unref() {
    this.#hasRef = false;
    this.#setActive(this.#isActive);
    return this;
  }
  hasRef() {
    return this.#hasRef;
  }
  [Symbol.toPrimitive]() {
    if (this.#isActive) numbered.set(this.#number, this);
    return this.#number;
  }
  toJSON() {
    return Number(this);
  }
}

const delayOf = (/** @type {unknown} */ milliseconds) => Math.max(Math.trunc(Number(milliseconds)) || 1, 1);

/** @param {unknown} action @param {unknown} [milliseconds] @param {unknown[]} values */
const setTimeout = (action, milliseconds, ...values) => new Timeout(action, values, delayOf(milliseconds), false);
/** @param {unknown} action @param {unknown} [milliseconds] @param {unknown[]} values */
const setInterval = (action, milliseconds, ...values) => new Timeout(action, values, delayOf(milliseconds), true);
/** @param {unknown} action @param {unknown[]} values */
const setImmediate = (action, ...values) => new Timeout(action, values, 0, false);

/** @param {unknown} timer */
function clearTimeout(timer) {
  (timer instanceof Timeout ? timer : numbered.get(Number(timer)))?.close();
}

/** @param {number} delay @param {unknown} value @param {{signal?: AbortSignal, ref?: boolean}} [options] */
function promised(delay, value, { signal, ref = true } = {}) {
  return new Promise((resolve, reject) => {
    const abort = () => {
      timer.close();
      reject(require("./errors.js").aborted(signal?.reason));
    };
    const done = () => {
      signal?.removeEventListener("abort", abort);
      resolve(value);
    };
    const timer = new Timeout(done, [], delay, false);
    if (!ref) timer.unref();
    if (signal?.aborted) abort();
    else signal?.addEventListener("abort", abort, { once: true });
  });
}

const promises = {
  /** @param {unknown} [milliseconds] @param {unknown} [value] @param {object} [options] */
  setTimeout: (milliseconds, value, options) => promised(delayOf(milliseconds), value, options),
  /** @param {unknown} [value] @param {object} [options] */
  setImmediate: (value, options) => promised(0, value, options),
  /** @param {unknown} [milliseconds] @param {unknown} [value] @param {object} [options] */
  async *setInterval(milliseconds, value, options) {
    for (;;) yield await promised(delayOf(milliseconds), value, options);
  },
};
const promisify = Symbol.for("nodejs.util.promisify.custom");
Object.defineProperty(setTimeout, promisify, { value: promises.setTimeout });
Object.defineProperty(setImmediate, promisify, { value: promises.setImmediate });

module.exports = { setTimeout, setInterval, setImmediate, clearTimeout, clearInterval: clearTimeout, clearImmediate: clearTimeout, promises };
