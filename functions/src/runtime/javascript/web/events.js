// `EventTarget` and `AbortController`.
const { guarded } = require("../node/pending.js");

/** The events whose remaining listeners are skipped. */
const stopped = new WeakSet();

class Event {
  defaultPrevented = false;
  /** @type {unknown} */
  target = null;
  /** @type {unknown} */
  currentTarget = null;
  timeStamp = performance.now();

  /** @param {string} type */
  constructor(type, { bubbles = false, cancelable = false } = {}) {
    this.type = String(type);
    this.bubbles = bubbles;
    this.cancelable = cancelable;
  }
  preventDefault() {
    this.defaultPrevented = this.cancelable;
  }
  stopPropagation() {}
  stopImmediatePropagation() {
    stopped.add(this);
  }
}

class CustomEvent extends Event {
  /** @param {string} type @param {any} [options] */
  constructor(type, options) {
    super(type, options);
    this.detail = options?.detail ?? null;
  }
}

class EventTarget {
  /** @type {{type: string, listener: any, once: boolean}[]} */
  #listeners = [];

  /** @param {string} type @param {unknown} listener @param {any} [options] */
  addEventListener(type, listener, options) {
    if (!listener || options?.signal?.aborted || this.#listeners.some((one) => one.type === type && one.listener === listener)) return;
    this.#listeners.push({ type, listener, once: Boolean(options?.once) });
    options?.signal?.addEventListener("abort", () => this.removeEventListener(type, listener));
  }
  /** @param {string} type @param {unknown} listener */
  removeEventListener(type, listener) {
    this.#listeners = this.#listeners.filter((one) => one.type !== type || one.listener !== listener);
  }
  /** @param {Event} event */
  dispatchEvent(event) {
    event.target = event.currentTarget = this;
    for (const entry of this.#listeners.filter(({ type }) => type === event.type)) {
      if (stopped.has(event) || !this.#listeners.includes(entry)) continue;
      const { type, listener, once } = entry;
      if (once) this.removeEventListener(type, listener);
      guarded(() => (typeof listener === "function" ? listener.call(this, event) : listener.handleEvent(event)));
    }
    event.currentTarget = null;
    return !event.defaultPrevented;
  }
}

/** The reason of each signal that has been aborted. @type {WeakMap<object, unknown>} */
const reasons = new WeakMap();

/** @param {AbortSignal} signal @param {unknown} [reason] */
function abort(signal, reason = new DOMException("This operation was aborted", "AbortError")) {
  if (signal.aborted) return signal;
  reasons.set(signal, reason);
  const event = new Event("abort");
  signal.dispatchEvent(event);
  guarded(() => signal.onabort?.(event));
  return signal;
}

class AbortSignal extends EventTarget {
  /** @type {Function | null} */
  onabort = null;

  get aborted() {
    return reasons.has(this);
  }
  get reason() {
    return reasons.get(this);
  }
  throwIfAborted() {
    if (this.aborted) throw this.reason;
  }
  /** @param {unknown} [reason] */
  static abort(reason) {
    return abort(new AbortSignal(), reason);
  }
  /** @param {number} milliseconds */
  static timeout(milliseconds) {
    const signal = new AbortSignal();
    const expire = () => abort(signal, new DOMException("The operation was aborted due to timeout", "TimeoutError"));
    require("../node/timers.js").setTimeout(expire, milliseconds).unref();
    return signal;
  }
  /** @param {AbortSignal[]} signals */
  static any(signals) {
    const signal = new AbortSignal();
    for (const source of signals) {
      if (source.aborted) return abort(signal, source.reason);
      source.addEventListener("abort", () => abort(signal, source.reason), { signal });
    }
    return signal;
  }
}

class AbortController {
  signal = new AbortSignal();
  /** @param {unknown} [reason] */
  abort(reason) {
    abort(this.signal, reason);
  }
}

module.exports = { Event, CustomEvent, EventTarget, AbortSignal, AbortController };
