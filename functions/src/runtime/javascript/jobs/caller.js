// `bramble.map`: splits the items into chunks, and turns the responses into results and errors (docs/functions/parallel.md).
const { Mistake } = require("../calls/mistake.js");
const { asText } = require("../node/bytes.js");
const hooks = require("../node/hooks.js");
const host = require("../node/host.js");
const { pack } = require("./task.js");
const { parse, plain } = require("./values.js");

/** Requests are held in memory, so more input than this becomes several jobs in a row. */
const JOB_BYTES = 2 << 20;

/** @typedef {{chunkSize?: number, nodes?: number, ordered?: boolean, returnErrors?: boolean}} Options */

/** Runs one job, and returns its result lines. @param {any} helpers @param {string[]} chunks @param {Options} options */
async function run({ send, refusal, translated, HelperError }, chunks, { nodes = Infinity, ordered = true }) {
  const race = Object.fromEntries((hooks.header("x-bramble-race") ?? "").split("&").map((pair) => pair.split("=")));
  const most = Math.min(nodes, Number(race.nodes) || Infinity);
  const options = { total: chunks.length, nodes: most < Infinity && most, order: !ordered && "completion", watch: race.watch };
  const query = Object.entries(options).flatMap(([name, value]) => (value ? `${name}=${encodeURIComponent(value)}` : []));
  const call = hooks.callNumber();
  if (!call) throw new Mistake("map-outside-call");
  host.announceJob(call, true);
  const sent = send("POST", "/map", `?${query.join("&")}`, [chunks.join("\n")], undefined, ["x-bramble-task", host.folder.split("/").pop()]);
  const reply = await sent.finally(() => host.announceJob(call, false));
  if (reply.status !== 200) throw refusal(reply);
  const lines = asText(reply.body).trimEnd().split("\n").map(parse);
  const { error, status, error_i18n: message } = lines.at(-1);
  if (error) throw translated(new HelperError(error, status), message?.id, message?.args);
  return lines;
}

/** Returns the result or the error of item `index`. @param {any} helpers @param {any} line @param {number} position @param {number} index */
function outcome({ translated, HelperError }, line, position, index) {
  const failure = line.status === 200 ? line.result.errors[position] : { reason: String(line.result).trim() };
  if (!failure) return line.result.results[position];
  const { reason, item, place } = failure;
  /** @type {any} */
  const { message, i18n } = place
    ? new Mistake("map-item-failed-at", { index, item, file: place[0], line: place[1], reason })
    : new Mistake("map-item-failed", { index, reason });
  const error = translated(new HelperError(message, Math.max(line.status, 500)), i18n.id, i18n.args);
  return Object.assign(error, { index, stack: place ? `    at ${place.join(":")}:1\n` : "" });
}

/** @param {any} helpers Parts of bramble.js. @param {any} work @param {Iterable<unknown>} iterable @param {Options} options */
async function map(helpers, work, iterable, options = {}) {
  for (const [name, value] of Object.entries(options)) {
    const isCount = ["chunkSize", "nodes"].includes(name) && Number.isInteger(value) && Number(value) > 0;
    const isFlag = ["ordered", "returnErrors"].includes(name) && typeof value === "boolean";
    if (!isCount && !isFlag && value !== undefined) throw new Mistake("map-option", { name });
  }
  const { chunkSize = 1, returnErrors = false } = options;
  const results = [];
  if (hooks.isWorker || hooks.header("x-bramble-job")) {
    // The other cores are already busy with the outer job.
    for (const item of iterable) results.push(await (async () => work(item))().catch((error) => (returnErrors ? error : Promise.reject(error))));
    return results;
  }
  const [task, items] = [pack(work), [...iterable]];
  for (let next = 0; next < items.length; ) {
    const start = next;
    const chunks = [];
    for (let size = 0; next < items.length && size < JOB_BYTES; next += chunkSize) {
      const chunk = JSON.stringify({ task, items: plain(items.slice(next, next + chunkSize)) });
      chunks.push(chunk);
      size += chunk.length;
    }
    for (const line of await run(helpers, chunks, options)) {
      const first = start + line.index * chunkSize;
      for (let index = first; index < Math.min(first + chunkSize, items.length); index++) {
        const result = outcome(helpers, line, index - first, index);
        if (result instanceof Error && !returnErrors) throw result;
        results.push(result);
      }
    }
  }
  return results;
}

module.exports = { map };
