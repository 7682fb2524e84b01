// Rewrites `import` and `export` into plain JavaScript for loader.js. Every line keeps its number.
const host = require("./host.js");
const { tokenize } = require("./tokens.js");

/** @typedef {import("./tokens.js").Token} Token */
/**
 * A statement that refers to another module. Pairs are a name in that module, or `*` for all of it, and the name here.
 * @typedef {{specifier: string, line: number, imports: string[][], exports: string[][], exportsAll: boolean}} Request
 */

/** Replaces the keyword in `import(…)` and `import.meta`. */
const IMPORT = "$mport";
/** The variable of a default export that has no name. */
const DEFAULT = "$default";
/** A function that returns its argument. */
const VALUE = "$value";

class Rewriter {
  /** @type {Request[]} */
  requests = [];
  /** Pairs of a variable and the name under which it is exported. @type {string[][]} */
  exports = [];
  hasExports = false;
  #output = "";
  #copied = 0;
  #at = 0;
  #file;
  #source;
  #tokens;

  /** @param {string} file @param {string} source */
  constructor(file, source) {
    this.#file = file;
    this.#source = source;
    this.#tokens = tokenize(source);
    const isStatement = (/** @type {Token} */ { text, depth }, /** @type {number} */ index) =>
      (text === "import" || text === "export") && this.#tokens[index - 1]?.text !== "." &&
      (this.#tokens[index + 1]?.text === "." || (depth === 0 && this.#tokens[index + 1]?.text !== "("));
    this.isModule = file.endsWith(".mjs") || this.#tokens.some(isStatement);
  }

  /** @returns {Token} */
  #peek(ahead = 0) {
    return this.#tokens[this.#at + ahead] ?? { kind: "sign", text: "", start: this.#source.length, end: this.#source.length, depth: -1 };
  }

  /** @param {string} text */
  #accept(text) {
    const matches = this.#peek().text === text;
    if (matches) this.#at++;
    return matches;
  }

  /** @param {Token} token */
  #lineOf(token) {
    return this.#source.slice(0, token.start).split("\n").length;
  }

  /** @param {string} expected */
  #unexpected(expected) {
    const error = new SyntaxError(`expecting ${expected}`);
    error.stack = `    at ${this.#file}:${this.#lineOf(this.#peek(-1))}:1\n`;
    return error;
  }

  /** @param {string} text */
  #expect(text) {
    if (!this.#accept(text)) throw this.#unexpected(`'${text}'`);
  }

  /** Reads an identifier or a string. @returns {string} */
  #name() {
    const { kind, text } = this.#peek();
    if (kind !== "word" && kind !== "string") throw this.#unexpected("a name");
    if (kind === "string" && (text.length < 2 || text.at(-1) !== text[0])) throw this.#unexpected("a closing quote");
    this.#at++;
    return kind === "word" ? text : host.compile("<bramble>", `(${text})`);
  }

  /** Replaces everything from `first` to the last token read. @param {Token} first @param {string} text */
  #replace(first, text) {
    const { end } = this.#peek(-1);
    const blank = this.#source.slice(first.start, end).replace(/[^\n]/g, " ");
    this.#output += this.#source.slice(this.#copied, first.start) + text + blank.replace(new RegExp(`^ {0,${text.length}}`), "");
    this.#copied = end;
  }

  /** Reads `a, b as c }`. */
  #list() {
    const pairs = [];
    while (!this.#accept("}")) {
      const name = this.#name();
      pairs.push([name, this.#accept("as") ? this.#name() : name]);
      if (this.#peek().text !== "}") this.#expect(",");
    }
    return pairs;
  }

  /** Reads the module's name and its attributes. @param {Token} first @param {Partial<Request>} request */
  #request(first, request) {
    if (this.#peek().kind !== "string") throw this.#unexpected("the module's name in quotes");
    this.requests.push({ specifier: this.#name(), line: this.#lineOf(first), imports: [], exports: [], exportsAll: false, ...request });
    if (this.#peek(1).text === "{" && (this.#accept("with") || this.#accept("assert"))) {
      while (this.#peek().text && !this.#accept("}")) this.#at++;
    }
    this.#replace(first, ";");
  }

  /** @param {Token} first */
  #import(first) {
    const imports = [];
    if (this.#peek().kind !== "string") {
      do {
        if (this.#accept("{")) imports.push(...this.#list());
        else if (this.#accept("*")) {
          this.#expect("as");
          imports.push(["*", this.#name()]);
        } else imports.push(["default", this.#name()]);
      } while (this.#accept(","));
      this.#expect("from");
    }
    this.#request(first, { imports });
  }

  /** @param {Token} first */
  #export(first) {
    this.hasExports = true;
    if (this.#accept("*")) {
      const exports = this.#accept("as") ? [["*", this.#name()]] : [];
      this.#expect("from");
      return this.#request(first, { exports, exportsAll: exports.length === 0 });
    }
    if (this.#accept("{")) {
      const exports = this.#list();
      if (this.#accept("from")) return this.#request(first, { exports });
      this.exports.push(...exports);
      return this.#replace(first, ";");
    }
    const isDefault = this.#accept("default");
    const keyword = this.#peek(this.#peek().text === "async" ? 1 : 0).text;
    if (keyword === "function" || keyword === "class") {
      this.#replace(first, ";");
      this.#accept("async");
      this.#at++;
      this.#accept("*");
      const isNamed = this.#peek().kind === "word" && this.#peek().text !== "extends";
      if (!isNamed && isDefault) this.#replace(this.#peek(-1), `${this.#peek(-1).text} ${DEFAULT}`);
      const name = !isNamed && isDefault ? DEFAULT : this.#name();
      this.exports.push([name, isDefault ? "default" : name]);
    } else if (isDefault) {
      this.#replace(first, `;let ${DEFAULT}=`);
      this.exports.push([DEFAULT, "default"]);
    } else if (/^(const|let|var)$/.test(keyword)) {
      this.#replace(first, ";");
      // The initial values may contain `import(…)`, so they are read again.
      const resume = ++this.#at;
      do this.#binding();
      while (this.#accept(","));
      this.#at = resume;
    } else throw this.#unexpected("a declaration or 'default' after 'export'");
  }

  /** Exports the variables of a name or a destructuring pattern, and skips its initial value. */
  #binding() {
    const { text, depth } = this.#peek();
    if (this.#accept("[") || this.#accept("{")) {
      while (!this.#accept(text === "[" ? "]" : "}")) {
        if (this.#accept(",") || this.#accept("...")) continue;
        if (text === "{" && (this.#peek().text === "[" || this.#peek(1).text === ":")) {
          while (this.#peek().depth > depth && !(this.#peek().text === ":" && this.#peek().depth === depth + 1)) this.#at++;
          this.#expect(":");
        }
        this.#binding();
      }
    } else {
      const name = this.#name();
      this.exports.push([name, name]);
    }
    if (this.#accept("=")) while (!this.#endsValue(depth)) this.#at++;
  }

  /** Returns whether the next token follows a value that is inside `depth` brackets. @param {number} depth */
  #endsValue(depth) {
    const [last, next] = [this.#peek(-1), this.#peek()];
    if (next.depth !== depth) return next.depth < depth;
    if (next.text === "," || next.text === ";") return true;
    // A line break stands for a semicolon between two operands.
    const operator = /^(in|instanceof|new|typeof|void|await|delete|function|class|extends)$/;
    const isComplete = last.kind === "sign" ? /^([)\]}]|\+\+|--)$/.test(last.text) : !operator.test(last.text);
    return isComplete && next.kind === "word" && !/^(in|instanceof)$/.test(next.text) && this.#source.slice(last.end, next.start).includes("\n");
  }

  /** Returns whether the `(` that comes next starts the parameters of a method. */
  #isMethod() {
    if (this.#peek().depth === 0 || this.#peek(-2).text === "await") return false;
    let ahead = 1;
    while (this.#peek(ahead).depth > this.#peek().depth) ahead++;
    return this.#peek(ahead + 1).text === "{";
  }

  /** Returns whether the token just read starts `name?.(…)`, which the engine miscompiles inside the loader's `with` statement. */
  #isOptionalCall() {
    const isCall = this.#peek().text === "?" && this.#peek(1).text === "." && this.#peek(2).text === "(";
    return isCall && this.#peek(-1).kind === "word" && this.#peek(-2).text !== ".";
  }

  rewrite() {
    while (this.#at < this.#tokens.length) {
      const token = this.#tokens[this.#at++];
      if (this.isModule && this.#isOptionalCall()) this.#replace(token, `${VALUE}(${token.text})`);
      if ((token.text !== "import" && token.text !== "export") || this.#peek(-2).text === ".") continue;
      const next = this.#peek().text;
      if (token.text === "import" && (next === "." || (next === "(" && !this.#isMethod()))) {
        this.#replace(token, IMPORT);
      } else if (token.depth === 0) {
        if (token.text === "import") this.#import(token);
        else this.#export(token);
      }
    }
    return this.#output + this.#source.slice(this.#copied);
  }
}

/** @param {string} file @param {string} source */
function rewrite(file, source) {
  const rewriter = new Rewriter(file, source);
  const text = rewriter.rewrite();
  const { requests, exports, isModule, hasExports } = rewriter;
  return { text, requests, exports, isModule, hasExports };
}

module.exports = { rewrite };
