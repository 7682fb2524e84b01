// Runs chunks. The watchdog gives them an interpreter of their own, so they cannot hold up or stop other calls.
const { asText } = require("../node/bytes.js");
const { unpack } = require("./task.js");
const { parse, plain } = require("./values.js");

/** The last job and task, with their function. @type {{key: string, work: Function} | undefined} */
let last;

/** Returns the JSON with a chunk's results and errors. @param {string} body @param {string} job */
async function run(body, job) {
  const { task, items } = parse(body);
  const { work } = (last = last?.key === job + task ? last : { key: job + task, work: unpack(task) });
  const results = [];
  /** @type {Record<number, object>} */
  const errors = {};
  for (const item of items) {
    try {
      results.push(plain((await work(item)) ?? null));
    } catch (error) {
      // The time limit ends the whole chunk.
      if (error instanceof Error && error.name === "InternalError" && error.message === "interrupted") throw error;
      const { placeIn, shown } = require("../calls/failures.js");
      const reason = error instanceof Error ? error.message : shown(error);
      errors[results.push(null) - 1] = { reason: reason.slice(0, 1000), item: shown(item).slice(0, 60), place: placeIn(Object(error).stack) };
    }
  }
  return JSON.stringify({ results, errors });
}

/** @param {import("../calls/handler.js").Call} call */
function respond(call) {
  const job = call.request.headers.find(([name]) => name === "x-bramble-job")?.[1] ?? "";
  run(asText(call.request.content), job).then(
    (content) => call.respond({ status: 200, headers: [["content-type", "application/json"]], content }),
    (error) => call.fail(error),
  );
}

module.exports = { respond };
