// `bramble.map`: splits the items into chunks, and turns the responses into results and errors (docs/functions/parallel.md).
const { Mistake } = require("../calls/mistake.js");
const { asText } = require("../node/bytes.js");
const hooks = require("../node/hooks.js");
const host = require("../node/host.js");
const { Reader } = require("./graph.js");
const { Task } = require("./task.js");

/** Requests are held in memory, so more input than this becomes several jobs in a row. */
const JOB_BYTES = 2 << 20;

/** @typedef {{index: number, value: unknown, text: string, values: unknown[]}} Item */
/** @typedef {{result?: unknown, failure?: any, status?: number}} Outcome */
/** @typedef {{chunkSize?: number, nodes?: number, ordered?: boolean, returnErrors?: boolean}} Options */

/** @type {Set<string>} */
const notices = new Set();

/** Logs a notice once. @param {string} text */
function notify(text) {
  if (!notices.has(text)) hooks.write(`bramble.map: ${text}\n`, true);
  notices.add(text);
}

/** Pauses the call's time limit during `work`. @template T @param {() => Promise<T>} work */
function asJob(work) {
  const call = hooks.callNumber();
  if (!call) throw new Mistake("map-outside-call");
  host.announceJob(call, true);
  return work().finally(() => host.announceJob(call, false));
}

/** Runs one job, and returns its result lines. @param {any} helpers @param {string[]} chunks @param {Options} options */
async function run({ send, refusal, translated, HelperError }, chunks, { nodes = Infinity, ordered = true }) {
  const race = Object.fromEntries((hooks.header("x-bramble-race") ?? "").split("&").map((pair) => pair.split("=")));
  const most = Math.min(nodes, Number(race.nodes) || Infinity);
  const options = { total: chunks.length, nodes: most < Infinity && most, order: !ordered && "completion", watch: race.watch };
  const query = Object.entries(options).flatMap(([name, value]) => (value ? `${name}=${encodeURIComponent(value)}` : []));
  const headers = ["x-bramble-task", host.folder.split("/").pop()];
  const reply = await asJob(() => send("POST", "/map", `?${query.join("&")}`, [chunks.join("\n")], undefined, headers));
  if (reply.status !== 200) throw refusal(reply);
  const lines = asText(reply.body).trimEnd().split("\n").map((line) => JSON.parse(line));
  const { error, status, error_i18n: message } = lines.at(-1);
  if (error) throw translated(new HelperError(error, status), message?.id, message?.args);
  return lines;
}

/** @param {any} helpers @param {Item} item @param {Outcome} outcome */
function errorOf({ translated, HelperError }, { index, value }, { failure: { reason, place }, status = 500 }) {
  const item = require("../calls/failures.js").shown(value).slice(0, 60);
  /** @type {any} */
  const { message, i18n } = place
    ? new Mistake("map-item-failed-at", { index, item, file: place[0], line: place[1], reason })
    : new Mistake("map-item-failed", { index, reason });
  const error = translated(new HelperError(message, Math.max(status, 500)), i18n.id, i18n.args);
  return Object.assign(error, { index, stack: place ? `    at ${place.join(":")}:1\n` : "" });
}

/** One use of `bramble.map`. */
class Mapping {
  /** @type {Item[]} */
  #items = [];
  #call;
  #task;
  #array;

  /** @param {Function} work @param {Iterable<unknown>} iterable */
  constructor(work, iterable) {
    this.#call = caller(work, iterable);
    const task = (this.#task = new Task(work));
    const seesArray = task.arity > 2;
    this.#array = task.table.add(seesArray ? arrayOf(iterable) : undefined);
    task.mayRunInCaller ||= seesArray;
    // Each item is copied at once, because a generator may reuse an object.
    for (const [index, value] of entriesOf(iterable)) this.#items.push({ index, value, ...task.packItem(value) });
  }

  /** Passes each item to `receive` with its outcome. @param {any} helpers @param {Options} options @param {(item: Item, outcome: Outcome) => void} receive */
  async run(helpers, options, receive) {
    const [items, { chunkSize = 1 }] = [this.#items, options];
    let graph;
    try {
      graph = this.#task.pack(this.#array);
    } catch (error) {
      if (!this.#task.mayRunInCaller || !(error instanceof Mistake)) throw error;
      for (const item of items) receive(item, await this.#runHere(item, error.message));
      return;
    }
    for (let next = 0; next < items.length; ) {
      const [groups, chunks] = /** @type {[Item[][], string[]]} */ ([[], []]);
      for (let size = 0; next < items.length && size < JOB_BYTES; next += chunkSize) {
        const group = items.slice(next, next + chunkSize);
        const chunk = JSON.stringify({ isExact: true, graph, packed: group.map(({ index, text }) => [index, text]) });
        groups.push(group);
        chunks.push(chunk);
        size += chunk.length;
      }
      for (const line of await run(helpers, chunks, options)) {
        for (const [position, item] of groups[line.index]?.entries() ?? []) receive(item, await this.#outcome(item, line, position));
      }
    }
  }

  /** @param {Item} item @param {any} line @param {number} position @returns {Outcome | Promise<Outcome>} */
  #outcome(item, { status, result: chunk }, position) {
    if (status !== 200) return { status, failure: { reason: String(chunk).trim() } };
    // The previous release gives no results unless the function sets `map_mode`.
    if (chunk.results.length === 0) return this.#runHere(item, "a Pi has not been updated yet.");
    if (chunk.usedFiles && hooks.ownFiles.areChanged) return this.#runHere(item, "the function uses files, and this program has changed some.");
    const failure = chunk.errors[position];
    if (failure) return failure.isRefusal && this.#task.mayRunInCaller ? this.#runHere(item, failure.reason) : { failure };
    const [root, nodes] = JSON.parse(chunk.results[position]);
    return { result: nodes ? new Reader(nodes, [this.#task.table, item.values]).read(root) : root };
  }

  /** @param {Item} item @param {string} reason @returns {Promise<Outcome>} */
  #runHere({ value, index }, reason) {
    notify(`items are running one at a time in this program, because ${reason}`);
    return asJob(async () => {
      // Give the handler's other calls a turn.
      await require("../node/timers.js").promises.setImmediate();
      try {
        return { result: await this.#call(value, index) };
      } catch (error) {
        return { failure: require("../calls/failures.js").itemFailure(error, value) };
      }
    });
  }
}

/** @param {unknown} iterable */
const arrayOf = (iterable) => (Array.isArray(iterable) || ArrayBuffer.isView(iterable) ? iterable : undefined);

/** @param {Function} work @param {unknown} iterable @returns {(item: unknown, index: number) => Promise<unknown>} */
const caller = (work, iterable) => async (item, index) => work(item, index, arrayOf(iterable));

/** Numbers the items, and skips an array's holes as its own `map` does. @param {Iterable<unknown>} iterable @returns {Generator<[number, unknown]>} */
function* entriesOf(iterable) {
  let index = 0;
  for (const item of iterable) {
    if (!Array.isArray(iterable) || index in iterable) yield [index, item];
    index++;
  }
}

/** @param {any} helpers Parts of bramble.js. @param {any} work @param {Iterable<unknown>} iterable @param {Options} options */
async function map(helpers, work, iterable, options = {}) {
  const { map_mode: mode } = Object.fromEntries(host.environment);
  if (mode && mode !== "exact") throw new Mistake("map-mode", { value: mode });
  for (const [name, value] of Object.entries(options)) {
    const isCount = ["chunkSize", "nodes"].includes(name) && Number.isInteger(value) && Number(value) > 0;
    const isFlag = ["ordered", "returnErrors"].includes(name) && typeof value === "boolean";
    if (!isCount && !isFlag && value !== undefined) throw new Mistake("map-option", { name });
  }
  const { ordered = true, returnErrors = false } = options;
  const results = Array(ordered && Array.isArray(iterable) ? iterable.length : 0);
  if (hooks.isWorker || hooks.header("x-bramble-job")) {
    // The other cores are already busy with the outer job.
    const call = caller(work, iterable);
    for (const [index, item] of entriesOf(iterable)) results[index] = await call(item, index).catch((error) => (returnErrors ? error : Promise.reject(error)));
    return results;
  }
  await new Mapping(work, iterable).run(helpers, options, (item, outcome) => {
    const error = outcome.failure && errorOf(helpers, item, outcome);
    if (error && !returnErrors) throw error;
    results[ordered ? item.index : results.length] = error ?? outcome.result;
  });
  return results;
}

module.exports = { map };
