// An Express application. A call's body is the number of seconds for which it computes.

// @ts-expect-error: The test's image has the package.
const express = require("express");

// @ts-expect-error: Node's types are not installed.
const version = process.env.VERSION;
if (!version) throw new Error("VERSION is not set");

const app = express();
app.use(express.text({ type: () => true }));
app.post("/", (/** @type {{ body: string }} */ request, /** @type {{ send(text: string): void }} */ response) => {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(request.body) * 1000);
  response.send(version);
});
app.listen(3000);
