// Inspects source code without running it.

const WORD = /\.?[\w$\u00aa-\uffff]+$/;
const BEFORE_REGEXP = new Set(["return", "typeof", "case", "in", "of", "void", "delete", "else", "do", "yield", "await"]);

/**
 * Replaces comments and the content of strings and regular expressions with spaces. All positions stay the same.
 * This runs whenever a replica starts, so it skips over ordinary code instead of using the slower node/tokens.js.
 * @param {string} text
 */
function codeOf(text) {
  const special = /\/\/.*|\/\*[^]*?(?:\*\/|$)|"(?:[^"\\\n]|\\[^])*"|'(?:[^'\\\n]|\\[^])*'|[`/{}]/g;
  const regexp = /\/(?:[^\\/[\n]|\\.|\[(?:[^\\\]\n]|\\.)*\])+\//y;
  const template = /(?:[^`\\$]|\\[^]|\$(?!\{))*/y;
  const blank = (/** @type {string} */ part) => part.replace(/.+/g, (line) => " ".repeat(line.length));
  /** For each open brace, whether it belongs to a template. @type {boolean[]} */
  const braces = [];
  const parts = [];
  let [end, previous] = [0, ""];
  for (let found; (found = special.exec(text)); end = special.lastIndex) {
    const plain = text.slice(end, found.index);
    let token = found[0];
    previous = plain.trimEnd().slice(-10) || previous;
    parts.push(plain);
    if (token.startsWith("//") || token.startsWith("/*")) {
      parts.push(blank(token));
      continue;
    }
    if (token === "{") {
      braces.push(false);
    } else if (token === "`" || (token === "}" && braces.pop())) {
      template.lastIndex = special.lastIndex;
      const content = template.exec(text)?.[0] ?? "";
      const after = special.lastIndex + content.length;
      const continues = text[after] === "$";
      if (continues) braces.push(true);
      token += blank(content) + (continues ? " {" : text.slice(after, after + 1));
    } else if (token === "/") {
      const word = WORD.exec(previous)?.[0];
      regexp.lastIndex = found.index;
      const literal = (word ? BEFORE_REGEXP.has(word) : !/([)\]"'`]|\+\+|--)$/.test(previous)) && regexp.exec(text);
      if (literal) token = `"${blank(literal[0].slice(2))}"`;
    } else if (token !== "}") {
      token = token[0] + blank(token.slice(1, -1)) + token[0];
    }
    parts.push(token);
    previous = token.slice(-1);
    special.lastIndex = found.index + token.length;
  }
  return parts.join("") + text.slice(end);
}

/**
 * Returns whether a file appears to export a handler.
 * @param {string} code The result of `codeOf`.
 */
const exportsHandler = (code) =>
  [
    /\bmodule\s*(\.\s*exports|\[\s*["'`].{7}["'`]\s*\])\s*=(?![=>]|\s*\{)/,
    /^(?=[^]*\bmodule\b)[^]*\.\s*exports\s*=(?![=>]|\s*\{)/,
    /\bObject\s*\.\s*\w+\(\s*module\s*,/,
    /\bexports\s*\.\s*(handler?|default)\s*=/,
    /\bexports\s*=\s*\{[^]*\bhandler?\b/,
    /\bexport\s+default\b/,
    /\bexport\s+(async\s+)?(function|const|let|var)\s+handler?\b/,
    /\bexport\s*\{[^}]*\b(handler?|default)\b/,
  ].some((pattern) => pattern.test(code));

/**
 * Returns whether a file without a handler looks as if it was meant to have one.
 * @param {string} code
 */
const suggestsHandler = (code) =>
  /\bexports\b|\bexport\b(?!\s*\{\s*\})|\(\s*event\s*,\s*context\b/.test(code) ||
  (/\bfunction\s+handler?\b|\bhandler?\s*=\s*(async\b|function\b|\(|\w+\s*=>)/.test(code) && code.match(/\bhandler?\b/g)?.length === 1);

/**
 * Returns the exported function literal and the code after it, if the file has that common form.
 * @param {string} code
 */
const exportedLiteral = (code) =>
  /\b(?:module\.exports\s*=|export\s+default)\s*((?:async\b\s*)?(?:function\b|\([^()]*\)\s*=>|[\w$]+\s*=>)[^]*)/.exec(code)?.[1];

/**
 * Works out what a handler expects. Both of OpenFaaS's signatures have two parameters, so only their names and uses differ.
 * @param {string} code The code of the function.
 * @param {boolean} prefersClassic Whether the deployment selected the classic template.
 * @param {Iterable<string>} [files] The text of the function's files, to which it may pass its second parameter.
 * @returns {{classic: boolean, callsSecond: boolean}} `classic` means `(input, callback)`; `callsSecond` means that the second
 *   parameter is a callback.
 */
function signature(code, prefersClassic, files = []) {
  const [head = "", single, list = ""] = /^(?:async\s+)?([\w$]+)\s*=>|^[^(]*\(([^)]*)\)/.exec(code) ?? [];
  const parameters = (single ?? list).replace(/\{[^]*?\}/g, "{}").split(",").filter((part) => part.trim());
  const [first = "", second = ""] = parameters.map((part) => part.split("=")[0].trim());
  const body = code.slice(head.length);
  const has = (/** @type {string} */ name, /** @type {string} */ pattern) =>
    /^[\w$]+$/.test(name) && new RegExp(pattern.replaceAll("NAME", () => `(?<![\\w$.])${name.replaceAll("$", "\\$")}(?![\\w$])`)).test(body);
  const reads = (/** @type {string} */ name, /** @type {string} */ properties) =>
    name === "{}" || has(name, `NAME\\s*\\??\\.\\s*(${properties})\\b|\\}\\s*=\\s*NAME\\s*[;\\n]`);
  const usesContext = reads(second, "status|headers|succeed|fail");
  const readsEvent = reads(first, "body|query|headers|method|path|form");
  // An inner function can use the same name, as in `new Promise((res) => res())`.
  const isShadowed = () => has(second, "NAME\\s*=>|NAME[\\w$\\s,]*\\)\\s*=>|\\bfunction[\\w$\\s]*\\([\\w$\\s,]*NAME|\\b(const|let|var|function)\\s+NAME");
  const isPassedOn = () => has(second, "NAME") && ![...files].some((text) => /\.\s*(succeed|fail)\s*\(/.test(text));
  const isCalled = has(second, "NAME\\s*(\\?\\.)?\\(");
  const isCallback = /^(callback|cb)$/.test(second) ? prefersClassic || isCalled || isPassedOn() : isCalled && !isShadowed();
  const callsSecond = parameters.length === 2 && !usesContext && isCallback;
  const namesEvent = /^_?(context|ctx)$/.test(second) || (first === "event" && !(prefersClassic && callsSecond));
  const isEvent = parameters.length > 2 || usesContext || readsEvent || (namesEvent && (first === "event" || !callsSecond));
  return { classic: !isEvent && (prefersClassic || callsSecond), callsSecond };
}

/**
 * Finds the positions of the brackets that are never closed, and of the first one that was never opened.
 * Neither is reported after a bracket of the wrong kind, which could mean both.
 * @param {string} code
 * @returns {{open: number[], stray?: number}}
 */
function brackets(code) {
  const open = [];
  for (const { 0: bracket, index } of code.matchAll(/[()[\]{}]/g)) {
    const kind = ")]}".indexOf(bracket);
    if (kind < 0) open.push(index);
    else if (open.length === 0) return { open, stray: index };
    else if (code[open.pop() ?? -1] !== "([{"[kind]) return { open: [] };
  }
  return { open };
}

module.exports = { codeOf, exportsHandler, suggestsHandler, exportedLiteral, signature, brackets };
