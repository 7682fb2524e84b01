// Parses a file that the engine has already accepted, to find its functions and the declaration that each name refers to.
const { tokenize } = require("../node/tokens.js");

/** @typedef {import("../node/tokens.js").Token} Token */
/**
 * @typedef {object} Scope
 * @property {"header" | "body" | "block" | "with"} kind A header holds parameters, a loop's variables or an expression's own name.
 * @property {number} start
 * @property {boolean} isStrict
 * @property {Map<string, Definition | undefined>} names Each with the function or class that declares it, if any.
 * @property {Scope} [parent]
 */
/**
 * A function or class. Its range matches the result of `toString`.
 * @typedef {object} Definition
 * @property {"function" | "arrow" | "method" | "class"} kind
 * @property {number} start
 * @property {number} end
 * @property {Scope} scope The scope that contains it.
 * @property {Token} [name] The name of a declaration.
 * @property {number} [parametersStart]
 * @property {number} [arity] The number of arguments that it can see.
 * @property {Definition} [owner] A method's class.
 * @property {number[]} [heritage] The range of the expression after `extends`.
 * @property {number[][]} statics The ranges of static fields and blocks.
 * @property {boolean} [hasPrivateStatics]
 */
/** @typedef {{name: string, start: number, end: number, scope: Scope, previous: string, next: string}} Reference */

/** Arrow functions inherit these from the enclosing function, like variables. */
const IMPLICIT = ["this", "arguments", "super", "new.target"];
const OPERATOR = /^[-+*/%&|^<>=]$/;
const PREFIX = /^([-+*/%&|^<>=!~]|\+\+|--|\.\.\.|typeof|void|delete|await|new)$/;

class Parser {
  /** @type {Definition[]} */
  definitions = [];
  /** @type {Reference[]} */
  references = [];
  /** @type {Scope} */
  #scope;
  #source;
  #tokens;
  #at = 0;

  /** @param {string} source @param {boolean} isStrict */
  constructor(source, isStrict) {
    this.#source = source;
    this.#tokens = tokenize(`${source}\n}`);
    this.#scope = { kind: "body", start: -1, isStrict, names: new Map() };
    this.#statements();
  }

  #text(ahead = 0) {
    return this.#tokens[this.#at + ahead]?.text ?? "";
  }
  get #token() {
    if (this.#at >= this.#tokens.length) throw new SyntaxError("unexpected end of file");
    return this.#tokens[this.#at];
  }
  get #end() {
    return this.#tokens[this.#at - 1].end;
  }
  get #startsLine() {
    return this.#source.slice(this.#end, this.#token.start).includes("\n");
  }

  /** @param {string} text */
  #accept(text) {
    const matches = this.#token.text === text;
    if (matches) this.#at++;
    return matches;
  }

  /** @param {string} text */
  #expect(text) {
    if (!this.#accept(text)) throw new SyntaxError(`expected ${text} at ${this.#token.start}`);
  }

  /** Reads elements and their separators, up to and including `closing`. @param {string} closing @param {() => void} element */
  #list(closing, element) {
    while (!this.#accept(closing)) {
      const before = this.#at;
      if (!this.#accept(",") && !this.#accept(";")) element();
      if (this.#at === before) this.#expect(closing);
    }
  }

  /** @param {Scope["kind"]} kind @param {string[]} names @param {() => void} read */
  #within(kind, names, read) {
    const parent = this.#scope;
    this.#scope = { kind, parent, start: this.#token.start, isStrict: parent.isStrict, names: new Map(names.map((name) => [name, undefined])) };
    read();
    this.#scope = parent;
  }

  get #functionScope() {
    let scope = this.#scope;
    while (scope.kind !== "body" && scope.parent) scope = scope.parent;
    return scope;
  }

  #reference(name = this.#text()) {
    const { start, end } = this.#token;
    this.references.push({ name, start, end, scope: this.#scope, previous: this.#text(-1), next: this.#text(1) + this.#text(2) + this.#text(3) });
    this.#at++;
  }

  /** @param {Definition["kind"]} kind @param {(definition: Definition) => void} read */
  #define(kind, read, start = this.#token.start) {
    /** @type {Definition} */
    const definition = { kind, start, end: start, scope: this.#scope, statics: [] };
    read(definition);
    definition.end = this.#end;
    this.definitions.push(definition);
    return definition;
  }

  // Statements

  #statements() {
    if (this.#scope.kind === "body" && /^["']use strict["']$/.test(this.#text())) this.#scope.isStrict = true;
    this.#list("}", () => this.#statement());
  }

  /** @param {Scope["kind"]} kind */
  #block(kind) {
    this.#expect("{");
    this.#within(kind, [], () => this.#statements());
  }

  #condition() {
    this.#expect("(");
    this.#list(")", () => this.#expression());
  }

  #statement() {
    const { text, kind } = this.#token;
    if (text === "{") this.#block("block");
    else if (text === "class") this.#class(true);
    else if (this.#isFunction()) this.#function(true);
    else if (this.#accept("for")) this.#within("header", [], () => this.#for());
    else if (this.#accept("if")) {
      this.#condition();
      this.#statement();
      if (this.#accept("else")) this.#statement();
    } else if (this.#accept("while") || this.#accept("switch") || this.#accept("with")) {
      this.#condition();
      this.#within(text === "with" ? "with" : "block", [], () => this.#statement());
    } else if (this.#accept("do")) {
      this.#statement();
      this.#expect("while");
      this.#condition();
    } else if (this.#accept("try")) this.#try();
    else if (this.#accept("case")) this.#list(":", () => this.#expression());
    else if (kind === "word" && this.#text(1) === ":") {
      this.#at += 2;
      this.#statement();
    } else if (this.#accept("break") || this.#accept("continue") || this.#accept("debugger")) {
      if (this.#token.kind === "word" && !this.#startsLine) this.#at++;
    } else if (!((this.#accept("return") || this.#accept("throw")) && this.#startsLine)) this.#declarationsOrExpressions();
    this.#accept(";");
  }

  #for() {
    this.#accept("await");
    this.#expect("(");
    this.#declarationsOrExpressions();
    if (!this.#accept("of")) this.#accept("in");
    this.#list(")", () => this.#expression());
    this.#statement();
  }

  #try() {
    this.#block("block");
    if (this.#accept("catch")) {
      this.#within("header", [], () => {
        if (this.#accept("(")) this.#list(")", () => this.#binding(this.#scope));
        this.#block("block");
      });
    }
    if (this.#accept("finally")) this.#block("block");
  }

  #declarationsOrExpressions() {
    const keyword = this.#text();
    const declares = /^((var|let|const) [[{]|(var|let|const|using) [\p{ID_Start}$_])/u.test(`${keyword} ${this.#text(1)}`);
    if (declares) this.#at++;
    do {
      if (declares) this.#binding(keyword === "var" ? this.#functionScope : this.#scope);
      else this.#expression();
    } while (this.#accept(","));
  }

  /** Declares a name or the names in a pattern, and reads the initial value. @param {Scope} scope */
  #binding(scope) {
    this.#accept("...");
    if (this.#accept("[")) this.#list("]", () => this.#binding(scope));
    else if (this.#accept("{")) {
      this.#list("}", () => {
        if (this.#text() === "[" || this.#text(1) === ":") {
          this.#key();
          this.#expect(":");
        }
        this.#binding(scope);
      });
    } else scope.names.set(this.#tokens[this.#at++].text, undefined);
    if (this.#accept("=")) this.#expression();
  }

  // Expressions. Precedence does not affect scopes, and the tokenizer splits most operators into single characters.

  #expression() {
    do {
      while (PREFIX.test(this.#text()) && this.#text(1) !== ".") this.#at++;
      if (this.#accept("yield")) {
        if (!this.#startsLine) this.#expression();
        return;
      }
      if (/^[)\]},;:]/.test(this.#text()) || this.#arrow()) return;
      this.#operand();
      while (this.#suffix());
    } while (this.#operator());
  }

  #operator() {
    const text = this.#text();
    if (!OPERATOR.test(text) && !["?", "in", "instanceof"].includes(text) && text + this.#text(1) !== "!=") return false;
    this.#at++;
    if (text === "?" && !this.#accept("?")) this.#list(":", () => this.#expression());
    return true;
  }

  #operand() {
    const { text, kind } = this.#token;
    if (text === "class") this.#class(false);
    else if (this.#isFunction()) this.#function(false);
    else if (this.#accept("{")) this.#list("}", () => this.#property());
    else if (text === "new") this.#reference("new.target");
    else if (kind === "word" && !/^(true|false|null)$/.test(text)) this.#reference();
    // Brackets and templates are read as suffixes.
    else if (kind !== "sign") this.#at++;
  }

  #suffix() {
    const text = this.#text();
    if (this.#accept("(") || this.#accept("[")) this.#list(text === "(" ? ")" : "]", () => this.#expression());
    else if (this.#accept(".")) {
      if (this.#text().startsWith("#")) this.#reference();
      else if (this.#token.kind === "word") this.#at++;
    } else if (text.startsWith("`")) {
      while (this.#tokens[this.#at++].kind === "sign") this.#declarationsOrExpressions();
    } else if (text + this.#text(1) === "?." || ((text === "++" || text === "--") && !this.#startsLine)) this.#at++;
    else return false;
    return true;
  }

  #key() {
    if (this.#accept("[")) this.#list("]", () => this.#expression());
    else this.#at++;
  }

  #property() {
    const isShorthand = /^[,}=]$/.test(this.#text(1));
    if (this.#text() === "..." || isShorthand || (!this.#member() && this.#accept(":"))) this.#expression();
  }

  // Functions and classes

  #isFunction() {
    return this.#text(this.#text() === "async" ? 1 : 0) === "function";
  }

  /** Reads an arrow function, if one starts here. */
  #arrow() {
    const first = this.#at + Number(this.#text() === "async" && this.#text(1) !== "=>");
    const { text, depth } = this.#tokens[first];
    let last = first;
    if (text === "(") while (this.#tokens[++last].depth > depth);
    if (this.#tokens[last + 1]?.text !== "=>") return undefined;
    return this.#define("arrow", (definition) => {
      this.#at = first;
      this.#parametersAndBody(definition, []);
    });
  }

  /** @param {Definition} definition @param {string[]} names */
  #parametersAndBody(definition, names) {
    let arity = 0;
    const parameter = () => {
      arity += this.#text() === "..." ? Infinity : 1;
      this.#binding(this.#scope);
    };
    const firstReference = this.references.length;
    definition.parametersStart = this.#token.start;
    this.#within("header", names, () => {
      if (this.#accept("(")) this.#list(")", parameter);
      else parameter();
      if (this.#accept("=>") && this.#text() !== "{") this.#expression();
      else this.#block("body");
    });
    definition.arity = this.references.slice(firstReference).some(({ name }) => name === "arguments") ? Infinity : arity;
  }

  /** Reads an optional name, and returns it in a list if it is only visible inside. @param {Definition} definition @param {boolean} isDeclaration */
  #name(definition, isDeclaration) {
    const token = this.#token;
    if (token.kind !== "word" || token.text === "extends") return [];
    this.#at++;
    if (!isDeclaration) return [token.text];
    definition.name = token;
    this.#scope.names.set(token.text, definition);
    return [];
  }

  /** @param {boolean} isDeclaration */
  #function(isDeclaration) {
    const { name } = this.#define("function", (definition) => {
      for (const word of ["async", "function", "*"]) this.#accept(word);
      this.#parametersAndBody(definition, [...IMPLICIT, ...this.#name(definition, isDeclaration)]);
    });
    // Outside strict mode, a function that is declared in a block is also visible after it.
    const { names } = this.#functionScope;
    if (name && !this.#scope.isStrict && !names.has(name.text)) names.set(name.text, undefined);
  }

  /** Reads a key. If it belongs to a method, reads and returns that too. */
  #member() {
    const { start } = this.#token;
    while (/^(async|get|set|\*)$/.test(this.#text()) && !/^[(:=;}]$/.test(this.#text(1))) this.#at++;
    if (this.#text().startsWith("#")) this.#scope.names.set(this.#text(), undefined);
    this.#key();
    return this.#text() === "(" ? this.#define("method", (method) => this.#parametersAndBody(method, IMPLICIT), start) : undefined;
  }

  /** @param {boolean} isDeclaration */
  #class(isDeclaration) {
    this.#define("class", (definition) => {
      this.#at++;
      this.#within("header", this.#name(definition, isDeclaration), () => {
        this.#scope.isStrict = true;
        if (this.#accept("extends")) {
          const { start } = this.#token;
          this.#expression();
          definition.heritage = [start, this.#end];
        }
        this.#expect("{");
        this.#list("}", () => this.#classElement(definition));
      });
    });
  }

  /** @param {Definition} owner */
  #classElement(owner) {
    const { start } = this.#token;
    const isStatic = !/^[(=;}]$/.test(this.#text(1)) && this.#accept("static");
    const first = this.#text();
    const method = first !== "{" && this.#member();
    if (method) return void (method.owner = owner);
    this.#within("header", IMPLICIT, () => (first === "{" ? this.#block("body") : this.#accept("=") && this.#expression()));
    if (isStatic) owner.statics.push([start, this.#end]);
    if (isStatic && first.startsWith("#")) owner.hasPrivateStatics = true;
  }
}

/**
 * Returns the innermost scope that declares a name, or undefined for a global. A `with` statement before `from` may declare any name.
 * @param {string} name @param {Scope | undefined} scope
 */
function resolve(name, scope, from = 0) {
  while (scope && !scope.names.has(name) && !(scope.kind === "with" && scope.start < from)) scope = scope.parent;
  return scope;
}

/** @param {string} source @param {boolean} isStrict @returns {{definitions: Definition[], references: Reference[]}} */
const parse = (source, isStrict) => new Parser(source, isStrict);

module.exports = { IMPLICIT, parse, resolve };
