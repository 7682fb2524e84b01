// Connects the built-in modules to the code that handles calls, which replaces these functions as needed.
const host = require("./host.js");

module.exports = {
  /**
   * Receives all output of `console`, `process.stdout` and `process.stderr`. Lines include their newline.
   * @type {(content: string | Uint8Array, isError: boolean) => void}
   */
  write: host.write,

  /** Returns everything that `process.stdin` and `fs.readFileSync(0)` provide. @type {() => string | Uint8Array} */
  input: () => "",

  /** Returns a request header of the current call. @type {(name: string) => string | undefined} */
  header: () => undefined,

  /** Returns the number of the current call. @type {() => number | undefined} */
  callNumber: () => undefined,

  /** Whether this engine runs the items of `bramble.map`. */
  isWorker: false,

  /** Whether code has used, and whether it has changed, the files in the function's folder. */
  ownFiles: { areUsed: false, areChanged: false },

  /** The folder of the program whose items this engine runs. Paths into it lead to the worker's own copy. */
  callerFolder: host.folder,

  /** Receives an error that a timer, a listener or another callback has thrown. @type {(error: unknown) => void} */
  uncaught(error) {
    throw error;
  },

  /** Implements `process.exit`, and must not return. @type {(code: number) => never} */
  exit(code) {
    throw new Error(`the function called \`process.exit(${code})\``);
  },

  /**
   * Wraps a callback that a timer or request will run later, for example to restore the call that it belongs to.
   * @type {(callback: (...values: any[]) => void) => (...values: any[]) => void}
   */
  bind: (callback) => callback,
};
