// Runs a script or a classic handler. The engine serves only this call, and stops as soon as it has responded (isolated.rs).
const hooks = require("../node/hooks.js");
const host = require("../node/host.js");
const { open, sources } = /** @type {any} */ (require("../node/loader.js"));
const input = require("./input.js");
const { Output } = require("./output.js");
const { inputOf, variablesOf } = require("./request.js");
const { BYTES, JSON_TYPE, TEXT, contentOf, detected, replyOf, withType } = require("./response.js");

/** @typedef {import("./handler.js").Call} Call */
/** @typedef {import("./handler.js").Settings} Settings */

/** The watchdog's limit for a response. */
const MOST_MIB = 16;
/** How much of a failed script's output is logged. */
const LOGGED = 64 * 1024;

/** @param {string} id @param {Record<string, unknown>} [values] */
const mistake = (id, values) => new (require("./mistake.js").Mistake)(id, values);

/** Waits for the engine to be interrupted, which the code cannot catch. @returns {never} */
function halt() {
  for (;;);
}

/** The first questions that the script has printed, each with its answer. @type {string[]} */
const questions = [];

/** Reads a line. A question is printed with its answer, as in a terminal. @param {unknown} question */
function prompt(question = "") {
  const line = input.standard.line();
  if (question !== "") {
    const dialogue = `${question}${line ?? ""}\n`;
    if (questions.length < 100) questions.push(dialogue);
    hooks.write(dialogue, false);
  }
  return line;
}

/** @param {string | Uint8Array} printed */
function withoutQuestions(printed) {
  if (typeof printed === "string") return questions.reduce((rest, question) => rest.replace(question, ""), printed);
  const start = host.encode(questions.join(""));
  return start.every((byte, index) => printed[index] === byte) ? printed.subarray(start.length) : printed;
}

class Run {
  #call;
  #settings;
  #output = new Output();
  /** Whether the top level of the file, and then the handler's promise, has finished. */
  #isFinished = false;
  #hasHandler = false;
  #isExiting = false;
  /** What a classic handler has passed to its callback. @type {unknown[]} */
  #results = [];
  /** What it has returned, which only matters if it never uses the callback. @type {unknown} */
  #returned;
  /** The size of the output if it consists of a single JSON result. */
  #jsonSize = -1;

  /** @param {Call} call @param {boolean} isScript @param {Settings} settings */
  constructor(call, isScript, settings) {
    this.#call = call;
    this.#settings = settings;
    this.isScript = isScript;
    this.printsResponse = isScript || settings.template === "node";
    host.environment.push(...variablesOf(call.request));
    if (isScript) {
      input.standard = new input.Input(call.request.content);
      input.addGlobals(prompt);
    }
    hooks.input = () => input.standard.rest();
    hooks.write = (content, isError) => (isError || !this.printsResponse ? call.log.write(content, isError) : this.#print(content));
    hooks.exit = (code) => {
      this.#exit(code);
      halt();
    };
    call.onFailure = () => call.log.write(this.#output.take(LOGGED), false);
    call.onIdle = () => this.#end();
  }

  start() {
    const module = open("handler.js", this.isScript);
    const next = () => {
      const handler = require("./handler.js").handlerOf(module);
      this.#hasHandler = handler !== undefined;
      this.#isFinished = true;
      if (handler) this.#handle(handler);
    };
    if (module.ready) module.ready.then(next).catch((/** @type {unknown} */ error) => this.#call.fail(error));
    else next();
  }

  /** @param {Function} handler */
  #handle(handler) {
    const [call, settings] = [this.#call, this.#settings];
    const { codeOf, signature } = require("./source.js");
    const { classic, callsSecond } = signature(codeOf(Function.prototype.toString.call(handler)), settings.template === "node", sources.values());
    const { refuse, run } = require("./handler.js");
    // The source code did not reveal that the file has such a handler.
    if (!classic) {
      call.onFailure();
      this.printsResponse = false;
      return run(call, handler, callsSecond, settings);
    }
    /** @param {unknown} reason @param {unknown} [value] */
    const callback = (reason, value) => (reason ? refuse(call, reason, settings) : this.#add(value));
    const result = handler(inputOf(call.request, settings), callback);
    if (typeof result?.then !== "function") return void (this.#returned = result);
    this.#isFinished = false;
    Promise.resolve(result)
      .then((value) => this.#add(value))
      .then(() => (this.#isFinished = true), (error) => call.fail(error));
  }

  /** @param {unknown} value A classic handler's result. */
  #add(value) {
    if (value === undefined) return;
    this.#results.push(value);
    if (!this.printsResponse) return;
    const [content, isJson] = contentOf(value);
    if (isJson && this.#output.size === 0) this.#jsonSize = 0;
    this.#print(isJson ? `${content}\n` : content);
    if (this.#jsonSize === 0) this.#jsonSize = this.#output.size;
  }

  /** @param {string | Uint8Array} content */
  #print(content) {
    if (this.#output.size + content.length <= MOST_MIB << 20) return this.#output.write(content);
    this.#call.fail(mistake("too-much-output", { limit: MOST_MIB }));
    halt();
  }

  /** Returns `process`, unless the code cannot have used it. */
  #process() {
    return [...sources.values()].some((text) => text.includes("process")) ? require("../node/process.js") : undefined;
  }

  /** Runs when nothing is left to wait for. */
  #end() {
    if (!this.#isFinished && this.#results.length === 0) throw mistake("never-finishes");
    if (this.#results.length === 0) this.#add(this.#returned);
    if (!this.#hasHandler && (!this.isScript || (this.#output.size === 0 && this.#lacksExport()))) throw mistake("no-handler");
    this.#exit(Number(this.#process()?.exitCode ?? 0));
  }

  #lacksExport() {
    const { codeOf, suggestsHandler } = require("./source.js");
    return suggestsHandler(codeOf(sources.get("handler.js") ?? ""));
  }

  /** @param {number} code */
  #exit(code) {
    if (!this.#isExiting) {
      this.#isExiting = true;
      this.#process()?.emit("exit", code);
    }
    if (code !== 0) return this.#call.fail(mistake("exit-code", { code }));
    const { template, contentType } = this.#settings;
    if (!this.printsResponse) return this.#call.respond(replyOf(this.#results[0], { statusCode: 200, headerValues: {} }, template));
    const isJson = this.#jsonSize === this.#output.size;
    const bytes = this.#output.take();
    const printed = host.decode(bytes, true) ?? bytes;
    // Questions are not part of a picture or a page.
    const bare = withoutQuestions(printed);
    const found = detected(bare) ?? detected(bytes);
    const content = found ? bare : printed;
    if (contentType) return this.#call.respond({ status: 200, headers: [["content-type", contentType]], content });
    const type = isJson ? JSON_TYPE : (found ?? (printed === bytes ? BYTES : TEXT));
    this.#call.respond(withType({ status: 200, headers: [], content }, type, template));
  }
}

/** @param {Call} call @param {boolean} isScript @param {Settings} settings */
exports.run = (call, isScript, settings) => new Run(call, isScript, settings).start();
