// `ReadableStream`, as far as bodies and blobs need it.

/** @typedef {{value: any, done: boolean}} Result */

class ReadableStream {
  #source;
  #controller;
  #started;
  /** @type {unknown[]} */
  #chunks = [];
  /** @type {{resolve: (result: Result) => void, reject: (error: unknown) => void}[]} */
  #reads = [];
  /** Set once the source has closed or failed. @type {{error?: unknown} | undefined} */
  #end;
  #isLocked = false;
  #isPulling = false;
  #hasGrown = false;

  /** @param {{start?: Function, pull?: Function, cancel?: Function}} [source] */
  constructor(source = {}) {
    const chunks = this.#chunks;
    this.#source = source;
    this.#controller = {
      enqueue: (/** @type {unknown} */ chunk) => {
        if (this.#end) throw new TypeError("the stream is already closed");
        chunks.push(chunk);
        this.#hasGrown = true;
        this.#deliver();
      },
      close: () => this.#finish({}),
      error: (/** @type {unknown} */ error) => this.#finish({ error }),
      get desiredSize() {
        return 1 - chunks.length;
      },
    };
    this.#started = Promise.resolve(source.start?.(this.#controller)).catch(this.#controller.error);
  }

  /** @param {any} iterable */
  static from(iterable) {
    const iterator = (iterable[Symbol.asyncIterator] ?? iterable[Symbol.iterator]).call(iterable);
    const pull = async (/** @type {any} */ controller) => {
      const { value, done } = await iterator.next();
      if (done) controller.close();
      else controller.enqueue(await value);
    };
    return new ReadableStream({ pull, cancel: () => iterator.return?.() });
  }

  /** @param {{error?: unknown}} end */
  #finish(end) {
    this.#end ??= end;
    if ("error" in end) this.#chunks.length = 0;
    this.#deliver();
  }

  #deliver() {
    while (this.#reads.length > 0 && (this.#chunks.length > 0 || this.#end)) {
      const [{ resolve, reject }] = this.#reads.splice(0, 1);
      if (this.#end && "error" in this.#end) reject(this.#end.error);
      else resolve(this.#chunks.length > 0 ? { value: this.#chunks.shift(), done: false } : { value: undefined, done: true });
    }
    if (this.#reads.length > 0 && !this.#isPulling) this.#pull().catch(this.#controller.error);
  }

  async #pull() {
    this.#isPulling = true;
    await this.#started;
    this.#hasGrown = false;
    if (!this.#end) await this.#source.pull?.(this.#controller);
    this.#isPulling = false;
    if (this.#hasGrown) this.#deliver();
  }

  get locked() {
    return this.#isLocked;
  }

  getReader() {
    if (this.#isLocked) throw new TypeError("the stream already has a reader");
    this.#isLocked = true;
    return {
      /** @returns {Promise<Result>} */
      read: () =>
        new Promise((resolve, reject) => {
          this.#reads.push({ resolve, reject });
          this.#deliver();
        }),
      cancel: (/** @type {unknown} */ reason) => this.cancel(reason),
      releaseLock: () => void (this.#isLocked = false),
    };
  }

  /** @param {unknown} [reason] */
  async cancel(reason) {
    const wasOpen = !this.#end;
    this.#chunks.length = 0;
    this.#finish({});
    if (wasOpen) await this.#source.cancel?.(reason);
  }

  tee() {
    const reader = this.getReader();
    /** @type {Promise<Result>[]} */
    const results = [];
    const branch = async function* () {
      for (let index = 0, result; !(result = await (results[index] ??= reader.read())).done; index++) yield result.value;
    };
    return [ReadableStream.from(branch()), ReadableStream.from(branch())];
  }

  async *values({ preventCancel = false } = {}) {
    const reader = this.getReader();
    try {
      for (let result; !(result = await reader.read()).done; ) yield result.value;
    } finally {
      if (!preventCancel) await this.cancel();
      reader.releaseLock();
    }
  }

  [Symbol.asyncIterator]() {
    return this.values();
  }
}
require("../node/errors.js").unsupported(ReadableStream.prototype, "ReadableStream", "pipeTo pipeThrough", "Read the stream with `for await`");

module.exports = { ReadableStream };
