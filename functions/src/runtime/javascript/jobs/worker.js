// Runs chunks. The watchdog gives them an interpreter of their own, so they cannot hold up or stop other calls.
const { asText } = require("../node/bytes.js");
const hooks = require("../node/hooks.js");
const { isExact, parse, plainResult } = require("./values.js");

/** @typedef {{run: (item: any, onConversion: (kind: string) => void) => Promise<unknown>, refusal?: Error}} Program */

/** The last job and task, with their program. @type {{key: string, program: Program} | undefined} */
let last;

/** @param {{task: string, graph?: string}} chunk @returns {Program} */
function unpack({ task, graph }) {
  if (graph) return new (require("./unpack.js").Program)(JSON.parse(graph));
  const work = require("./legacy.js").unpack(task);
  return { run: async (item, onConversion) => plainResult(await work(item), onConversion) };
}

/** Returns the JSON with a chunk's results and errors. @param {string} body @param {string} job */
async function run(body, job) {
  const chunk = parse(body);
  // The variable has just been changed. The caller runs the items that get no result.
  if (chunk.graph && chunk.isExact !== isExact) return JSON.stringify({ results: [], errors: {} });
  const key = job + (chunk.graph ?? chunk.task);
  const { program } = (last = last?.key === key ? last : { key, program: unpack(chunk) });
  const results = [];
  /** @type {Record<number, object>} */
  const errors = {};
  /** @type {string | undefined} */
  let converted;
  for (const item of chunk.packed ?? chunk.items) {
    const earlier = program.refusal;
    try {
      const result = await program.run(item, (kind) => (converted ??= kind));
      if (program.refusal !== earlier) throw program.refusal;
      results.push(result);
    } catch (error) {
      // The time limit ends the whole chunk.
      if (error instanceof Error && error.name === "InternalError" && error.message === "interrupted") throw error;
      const isRefusal = program.refusal !== earlier;
      errors[results.push(null) - 1] = { ...require("../calls/failures.js").itemFailure(isRefusal ? program.refusal : error, item), isRefusal };
    }
  }
  return JSON.stringify({ results, errors, converted, usedFiles: hooks.ownFiles.areUsed || undefined });
}

/** @param {import("../calls/handler.js").Call} call */
function respond(call) {
  const job = call.header("x-bramble-job") ?? "";
  run(asText(call.request.content), job).then(
    (content) => call.respond({ status: 200, headers: [["content-type", "application/json"]], content }),
    (error) => call.fail(error),
  );
}

module.exports = { respond };
