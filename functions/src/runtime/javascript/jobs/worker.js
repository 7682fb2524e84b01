// Runs chunks. The watchdog gives them an interpreter of their own, so they cannot hold up or stop other calls.
const { asText } = require("../node/bytes.js");
const hooks = require("../node/hooks.js");
const { Program } = require("./unpack.js");

/** The last job and task, with their program. @type {{key: string, program: InstanceType<typeof Program>} | undefined} */
let last;

/** Returns the JSON with a chunk's results and errors. @param {string} body @param {string} job */
async function run(body, job) {
  const chunk = JSON.parse(body);
  // The previous release can ask for plain JSON values. It runs the items that get no result.
  if (!chunk.isExact) return JSON.stringify({ results: [], errors: {} });
  const key = job + chunk.graph;
  const { program } = (last = last?.key === key ? last : { key, program: new Program(JSON.parse(chunk.graph)) });
  const results = [];
  /** @type {Record<number, object>} */
  const errors = {};
  for (const item of chunk.packed) {
    const earlier = program.refusal;
    try {
      const result = await program.run(item);
      if (program.refusal !== earlier) throw program.refusal;
      results.push(result);
    } catch (error) {
      // The time limit ends the whole chunk.
      if (error instanceof Error && error.name === "InternalError" && error.message === "interrupted") throw error;
      const isRefusal = program.refusal !== earlier;
      errors[results.push(null) - 1] = { ...require("../calls/failures.js").itemFailure(isRefusal ? program.refusal : error, item), isRefusal };
    }
  }
  return JSON.stringify({ results, errors, usedFiles: hooks.ownFiles.areUsed || undefined });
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
