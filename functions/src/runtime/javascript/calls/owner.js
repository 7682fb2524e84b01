// Tracks which call the running code belongs to, while the calls of a handler take turns.
const hooks = require("../node/hooks.js");

/** @type {{call: object | undefined, follow: () => void}} */
const owner = { call: undefined, follow };

/** Makes timers, promises and other callbacks continue in the call that registered them. */
function follow() {
  hooks.bind = (callback) => {
    const { call } = owner;
    return (...values) => {
      const outer = owner.call;
      owner.call = call;
      callback(...values);
      // Not restored after an error, which belongs to the inner call.
      owner.call = outer;
    };
  };
  const enqueue = globalThis.queueMicrotask;
  globalThis.queueMicrotask = (callback) => enqueue(typeof callback === "function" ? hooks.bind(callback) : callback);

  // The engine has no hook for `await`. However, both `await` and `then` read a promise's `constructor` just before they register
  // their callback, so a callback that is registered at that moment runs immediately before theirs.
  const Native = Promise;
  const { then } = Native.prototype;
  let isRegistering = false;
  Object.defineProperty(Native.prototype, "constructor", {
    configurable: true,
    get() {
      if (isRegistering || Object.getPrototypeOf(this) !== Native.prototype) return Native;
      const { call } = owner;
      const resume = () => void (owner.call = call);
      isRegistering = true;
      try {
        then.call(this, resume, resume);
      } catch {
        // The object only inherits from a promise.
      }
      isRegistering = false;
      return Native;
    },
    set(value) {
      Object.defineProperty(this, "constructor", { value, writable: true, configurable: true });
    },
  });
}

module.exports = owner;
