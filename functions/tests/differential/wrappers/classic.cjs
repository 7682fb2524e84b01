// Runs function/handler.js once, following the conventions of the classic `node` template.
"use strict";

// The type checker runs without the types of Node.js.
const { process } = /** @type {any} */ (globalThis);
const load = /** @type {(name: string) => any} */ (process.mainModule.require.bind(process.mainModule));
const handler = load(`${process.cwd()}/function/handler`);

/** @type {(error?: unknown, result?: any) => void} */
const finish = (error, result) => {
  if (error) console.error(error);
  else if (result) process.stdout.write([Array, Object].includes(result.constructor) ? `${JSON.stringify(result)}\n` : result);
};

// As in the template, an error goes to standard error and the process still exits successfully.
try {
  const returned = handler(load("fs").readFileSync(0, "utf8"), finish);
  if (returned instanceof Promise) returned.then((result) => finish(undefined, result)).catch(finish);
} catch (error) {
  finish(error);
}
