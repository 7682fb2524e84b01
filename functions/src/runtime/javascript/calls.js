// Loads a function's code and answers its calls. javascript.rs calls what this returns.
(function (require, explain) {
  "use strict";
  const TEXT = "text/plain; charset=utf-8";
  const host = require("./node/host.js");
  const { isBytes, asText, asContent } = require("./node/bytes.js");
  const { open: openFile, sources } = require("./node/loader.js");
  const { located, settle, waiting } = require("./node/pending.js");
  require("./node/hooks.js").uncaught = uncaught;

  function shown(value) {
    if (typeof value !== "object" || value === null) return String(value);
    try {
      return isBytes(value) ? `${value.byteLength} bytes` : JSON.stringify(value);
    } catch {
      return String(value);
    }
  }

  /** A mistake that no line raises, such as an answer that cannot be sent. */
  class Wrong extends Error {}

  // What a function remembers, whichever replica is called

  async function ask(method, path, body) {
    const store = process.env.kv_url || "http://gateway:8080/kv";
    const answer = await fetch(`${store}/${path}`, { method, body });
    if (answer.status >= 400 && answer.status !== 404) throw new Error((await answer.text()).trim());
    return answer;
  }
  function quoted(key) {
    if (String(key) === "") throw new TypeError("the key must not be empty");
    return encodeURIComponent(key);
  }
  globalThis.kv = {
    get: located(async (key, otherwise = null) => {
      const answer = await ask("GET", quoted(key));
      return answer.ok ? answer.json() : otherwise;
    }),
    set: located(async (key, value) => void (await ask("PUT", quoted(key), JSON.stringify(value ?? null)))),
    add: located(async (key, number = 1) => (await ask("POST", `${quoted(key)}?add=${number}`)).json()),
    delete: located(async (key) => void (await ask("DELETE", quoted(key)))),
    keys: located(async (prefix = "") => (await ask("GET", `?prefix=${encodeURIComponent(prefix)}`)).json()),
  };

  function load(file) {
    const { exports, namespace } = openFile(file);
    return namespace ? namespace.default : exports;
  }

  // Answers

  /** The calls under way. */
  const open = new Set();

  function send(number, status, headers, content) {
    if (!open.delete(number)) return;
    const lines = [status, ...Object.entries(headers).map(([name, value]) => `${name}: ${value}`)];
    host.answer(number, asText(lines.join("\n")), asContent(content));
  }

  /** Answers with what failed, and in which line where that is known. */
  function fail(number, status, sentence, place) {
    const headers = { "content-type": TEXT };
    if (place) {
      headers["x-function-error"] = place.join(":");
      sentence = `${place[0]}, line ${place[1]}: ${sentence}`;
    }
    send(number, status, headers, /[.!?]$/.test(sentence) ? `${sentence}\n` : `${sentence}.\n`);
  }

  /** The innermost of the function's own lines in a stack. */
  function placeIn(stack) {
    for (const [, file, line] of String(stack).matchAll(/([^\s()]+):(\d+):\d+\)?$/gm)) {
      if (sources.has(file)) return [file, line];
    }
    return null;
  }

  function failed(number, reason) {
    console.error(reason);
    if (!(reason instanceof Error)) return fail(number, 500, `the code threw an exception: ${shown(reason)}`);
    const place = placeIn(reason.stack);
    const sentence = reason instanceof Wrong || reason.code === "MODULE_NOT_FOUND" ? reason.message : explain(reason, place, place && sources.get(place[0]));
    fail(number, 500, sentence, place ?? (reason instanceof Wrong ? ["handler.js", 1] : null));
  }

  /** An error that nobody waits for. Where one call is under way it is that one's. */
  function uncaught(reason) {
    if (open.size === 1) failed([...open][0], reason);
    else console.error("Uncaught exception:", reason);
  }

  function succeed(number, context, value) {
    let [kind, content] = [TEXT, value];
    if (value === undefined || value === null) {
      content = "";
    } else if (isBytes(value)) {
      kind = "application/octet-stream";
    } else if (typeof value === "object") {
      [kind, content] = ["application/json", JSON.stringify(value)];
    } else if (typeof value === "function" || typeof value === "symbol") {
      throw new Wrong(`the response is a ${typeof value}, which cannot be sent: return a string, a number, bytes or an object`);
    } else if (/^\s*<(!doctype )?html/i.test(value)) {
      kind = "text/html; charset=utf-8";
    }
    const headers = { ...context.headerValues };
    if (!Object.keys(headers).some((name) => name.toLowerCase() === "content-type")) headers["content-type"] = kind;
    if (Object.entries(headers).some((pair) => /[\r\n]/.test(pair.join()))) {
      throw new Wrong("a response header contains a line break");
    }
    send(number, context.statusCode, headers, content);
  }

  // Calls

  /** As in OpenFaaS's template for Node.js. */
  class Context {
    #done;
    statusCode = 200;
    headerValues = {};
    constructor(done) {
      this.#done = done;
    }
    status(code) {
      if (!code) return this.statusCode;
      this.statusCode = code;
      return this;
    }
    headers(values) {
      if (!values) return this.headerValues;
      this.headerValues = values;
      return this;
    }
    succeed(value) {
      this.#done(undefined, value);
    }
    fail(reason) {
      this.#done(reason ?? "the function failed");
    }
  }

  /** The body as that template gives it: by its type. */
  function parsed(content, kind) {
    if (typeof content !== "string") return Buffer.from(content);
    if (kind.includes("x-www-form-urlencoded") && content.includes("=")) return Object.fromEntries(new URLSearchParams(content));
    if (!kind.includes("json") || content === "") return content;
    try {
      return JSON.parse(content);
    } catch (error) {
      throw new Wrong(`the request has a JSON content type, but its body is not valid JSON: ${error.message}`);
    }
  }

  function call(number, head, content) {
    open.add(number);
    const done = (reason, value) => {
      try {
        if (reason instanceof Error) failed(number, reason);
        else if (reason === undefined || reason === null) succeed(number, context, value);
        else send(number, context.statusCode === 200 ? 500 : context.statusCode, { "content-type": TEXT }, `${shown(reason)}\n`);
      } catch (error) {
        failed(number, error);
      }
    };
    const context = new Context(done);
    try {
      const handle = load("handler.js");
      if (typeof handle !== "function") {
        throw new Wrong("`module.exports` is not a function. Define it as `module.exports = async (event, context) => {`");
      }
      const [method, target, ...lines] = head.split("\n");
      const [path, query = ""] = target.split(/\?(.*)/s);
      const sent = new Headers(lines.map((line) => line.split(/: (.*)/s)));
      const asked = new URLSearchParams(query);
      // As in OpenFaaS's template, a name that is repeated has a list.
      const valueOf = (name, all = asked.getAll(name)) => (all.length > 1 ? all : all[0]);
      const event = {
        method,
        path: host.unescape(path),
        query: Object.fromEntries([...asked].map(([name]) => [name, valueOf(name)])),
        headers: Object.fromEntries([...sent].map(([name]) => [name, sent.get(name)])),
        body: parsed(content, sent.get("content-type") ?? ""),
      };
      const result = handle(event, context, done);
      // With a third value the function may answer later, by calling it.
      if (result === undefined && handle.length > 2) return;
      Promise.resolve(result).then((value) => open.has(number) && done(undefined, value), (reason) => failed(number, reason));
    } catch (error) {
      failed(number, error);
    }
  }

  /** Answers a call that takes too long. `stack` is where its code was interrupted, or empty. */
  function stop(number, limit, stack) {
    if (!open.has(number)) return;
    const place = placeIn(stack);
    console.error(`Stopped after ${limit}:\n${stack || waiting()}`.trimEnd());
    if (place) fail(number, 504, `this was still running after ${limit} and was stopped. Check for an infinite loop here or below`, place);
    else fail(number, 504, `the function was still waiting after ${limit} and was stopped`, placeIn(waiting()));
  }

  /** An error that code cannot catch, such as a lack of memory, has left calls without an answer: `number`, or all where it is 0. */
  function broken(number, reason) {
    for (const one of number ? [number] : [...open]) failed(one, reason);
  }

  // Promises that fail while nobody waits for them

  const rejected = new Map();
  function reject(promise, reason, isHandled) {
    if (isHandled) rejected.delete(promise);
    else rejected.set(promise, reason);
  }
  function tellRejected() {
    const reasons = [...rejected.values()];
    rejected.clear();
    reasons.forEach(uncaught);
  }

  return { load: () => load("handler.js"), call, stop, broken, settle, reject, tellRejected };
});
