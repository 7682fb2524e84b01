// Splits JavaScript into tokens, as far as esm.js needs it. Syntax errors are left for the engine to report.

/**
 * @typedef {object} Token
 * @property {"word" | "string" | "value" | "sign"} kind
 * @property {string} text
 * @property {number} start
 * @property {number} end
 * @property {number} depth the number of brackets around it
 */

const SPACE = /(?:\s+|\/\/.*|\/\*[^]*?\*\/)*/y;
const TOKEN = /([\p{ID_Start}$_#\\][\p{ID_Continue}$\\]*)|("(?:[^"\\\n]+|\\\r?[^])*"?|'(?:[^'\\\n]+|\\\r?[^])*'?)|(\.?\d[\w.]*)|\.\.\.|\+\+|--|=>|[^]/uy;
const TEMPLATE = /[`}](?:[^`\\$]+|\\[^]|\$(?!\{))*(?:`|\$\{)?/y;
const REGEX = /\/(?:[^/\\[\n]|\\.|\[(?:[^\]\\\n]|\\.)*\])+\/\w*/y;
const BEFORE_EXPRESSION = new Set("await case default delete do else extends in instanceof new of return throw typeof void yield".split(" "));

/** @param {RegExp} pattern @param {string} text @param {number} at */
function matchAt(pattern, text, at) {
  pattern.lastIndex = at;
  return pattern.exec(text);
}

/** @param {string} source */
function tokenize(source) {
  /** @type {Token[]} */
  const tokens = [];
  /** The open brackets: `${`, `if` for the condition of a statement, `(` for an object, or the bracket itself. @type {string[]} */
  const open = [];
  let allowsRegex = true;
  for (let start = 0; ; ) {
    start += matchAt(SPACE, source, start)?.[0].length ?? 0;
    if (start >= source.length) return tokens;
    const first = source[start];
    const previous = tokens.at(-1)?.text ?? "";
    const isTemplate = first === "`" || (first === "}" && open.at(-1) === "${");
    /** @type {RegExpExecArray | null} */
    const literal = isTemplate ? matchAt(TEMPLATE, source, start) : first === "/" && allowsRegex ? matchAt(REGEX, source, start) : null;
    /** @type {string[]} */
    const [text, word, string, number] = literal ?? matchAt(TOKEN, source, start) ?? [first];
    const opens = isTemplate ? text.endsWith("${") : text === "(" || text === "[" || text === "{";
    const closed = first === ")" || first === "]" || first === "}" ? open.pop() : undefined;
    /** @type {Token["kind"]} */
    const kind = word ? "word" : string ? "string" : number || (literal && !opens) ? "value" : "sign";
    tokens.push({ kind, text, start, end: start + text.length, depth: open.length });
    const isCondition = text === "(" && /^(if|for|while)$/.test(previous === "await" ? (tokens.at(-3)?.text ?? "") : previous);
    const isObject = text === "{" && /^([=(,[?]|return)$/.test(previous);
    if (opens) open.push(isTemplate ? "${" : isCondition ? "if" : isObject ? "(" : text);
    if (kind === "word") allowsRegex = previous !== "." && BEFORE_EXPRESSION.has(text);
    else allowsRegex = kind === "sign" && closed !== "(" && closed !== "[" && text !== "++" && text !== "--";
    start += text.length;
  }
}

module.exports = { tokenize };
