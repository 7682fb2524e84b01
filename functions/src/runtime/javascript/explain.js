// Chooses the explanation for an error that the engine or a built-in module raised. The sentences are in calls/messages.js.
//
// QuickJS's errors have no fields apart from the message and the stack, so each rule matches a type and a whole message.
const { isFromEngine } = require("./calls/origin.js");
const { codeOf, brackets } = require("./calls/source.js");
const missing = require("./node/missing.js");

const PYTHON_NAMES = new Map(Object.entries({
  print: "console.log(…)", True: "true", False: "false", None: "null", len: "value.length",
  str: "String(…)", int: "parseInt(…)", float: "Number(…)", range: "for (let i = 0; i < 10; i++)",
}));
const BROWSER_NAMES = ["document", "window", "localStorage", "sessionStorage", "alert", "confirm"];
const PYTHON_SYNTAX = [
  [/^\s*(def)\s+\w+\s*\(/, "function"],
  [/^[\s}]*(elif)\b/, "else if"],
  [/(?:^|\s)(#)\s/, "//"],
  [/[\w)"'\]]\s+(and)\s+[\w(!"']/, "&&"],
  [/[\w)"'\]]\s+(or)\s+[\w(!"']/, "||"],
];
const KEYWORDS = /^(if|for|while|switch|catch|function|return|async|await|typeof|of|in|let|var|const|new|else|do)$/;
const TAKE_FUNCTIONS = /^\s*at (map|filter|forEach|find|findIndex|some|every|reduce|flatMap|sort) \(native\)/;

/** How many letters to change, or swap with their neighbour, to turn one word into the other. */
function distance(one, other) {
  const rows = [Array.from({ length: other.length + 1 }, (_, column) => column)];
  for (let row = 1; row <= one.length; row++) {
    const [above, next] = [rows[row - 1], [row]];
    for (let column = 1; column <= other.length; column++) {
      const isSwap = row > 1 && one[row - 1] === other[column - 2] && one[row - 2] === other[column - 1];
      const changed = above[column - 1] + (one[row - 1] === other[column - 1] ? 0 : 1);
      next.push(Math.min(changed, above[column] + 1, next[column - 1] + 1, isSwap ? rows[row - 2][column - 2] + 1 : changed));
    }
    rows.push(next);
  }
  return rows.at(-1).at(-1);
}

function closest(word, code) {
  const used = code.match(/(?<![\w$.])[A-Za-z_$][\w$]*/g) ?? [];
  const known = new Set([...used, "true", "false", "null", ...Object.getOwnPropertyNames(globalThis)]);
  const most = Math.min(Math.floor(word.length / 3), 2);
  const near = [...known]
    .filter((other) => other !== word && !KEYWORDS.test(other) && Math.abs(other.length - word.length) <= most)
    .map((other) => [distance(word.toLowerCase(), other.toLowerCase()), other])
    .sort((a, b) => a[0] - b[0]);
  return near[0]?.[0] <= most ? near[0][1] : null;
}

/** A pattern that matches the name as a whole word. */
const whole = (name) => `(?<![\\w$.])${name.replace(/[^\p{L}\w]/gu, "\\$&")}(?![\\w$])`;

function notDefined(name, { code, line }) {
  if (new RegExp(`\\b(let|const|var|function|class)\\s+${whole(name)}`).test(code)) return ["not-defined-here", { name }];
  if (PYTHON_NAMES.has(name)) return ["not-defined-python", { name, instead: PYTHON_NAMES.get(name) }];
  if (BROWSER_NAMES.includes(name)) return ["not-defined-browser", { name }];
  if (/^(input|prompt)$/.test(name) && line.includes(`${name}(`)) return ["input-in-handler", { name }];
  const similar = closest(name, code);
  if ((name === "event" || name === "context") && (!similar || similar === "Event")) return ["not-defined-event", { name }];
  if (similar) return ["not-defined-similar", { name, similar }];
  return [new RegExp(`${whole(name)}\\s*[(.[=]|\\b(new|extends)\\s+${whole(name)}`).test(line) ? "not-defined-plain" : "not-defined", { name }];
}

function noProperty(property, value, { line }) {
  if (property === "Symbol.iterator") return ["not-iterable"];
  const isNamed = /^[\p{L}_$][\p{L}\w$]*$/u.test(property) && (line.includes(`.${property}`) || !line.includes("["));
  return ["no-property", { access: isNamed ? `.${property}` : `[${/^\d+$/.test(property) ? property : JSON.stringify(property)}]`, value }];
}

/** The engine reports neither the name nor an exact column, so this names a function only if the line has no other candidate. */
function notAFunction({ code, line, before, top }) {
  const [, method] = TAKE_FUNCTIONS.exec(top) ?? [];
  if (method) return ["needs-a-function", { name: method }];
  if (top.endsWith("(native)")) return null;
  const exists = (path) =>
    new RegExp(`\\b(function|class)\\s+${whole(path)}`).test(code) ||
    (!new RegExp(`\\b(let|const|var)\\s+${whole(path.split(".")[0])}`).test(code) &&
      typeof path.split(".").reduce((value, name) => value?.[name], globalThis) === "function");
  const calls = [...line.matchAll(/([\w$.]+|[)\]])\s*\(/g)].map(([, path]) => path);
  const candidates = [...new Set(calls)].filter((path) => !KEYWORDS.test(path) && !exists(path));
  const isArgument = before[brackets(before).open.at(-1)] === "(";
  const isCertain = candidates.length === 1 && /\w$/.test(candidates[0]) && !isArgument;
  return isCertain ? ["named-not-a-function", { name: candidates[0].replace(/^\./, "") }] : ["not-a-function"];
}

function syntax(detail, { code, line, number, top, stack }) {
  if (/^\s*at <input>:\d+:\d+\n\s*at parse \(native\)/.test(stack)) return ["json", { detail }];
  // Other syntax errors at run time, as in a regular expression, are not about this line's punctuation.
  if (!/^\s*at [^<(]+:\d+:\d+$/.test(top)) return null;
  const [character] = /[“”„‘’‚]/.exec(line) ?? [];
  if (character && detail === "unexpected character") return ["curly-quote", { character }];
  if (detail === "unexpected end of string") return ["open-string"];
  if (/^invalid redefinition of (lexical identifier|a variable|parameter name|global identifier( in module code)?)$/.test(detail)) {
    return ["declared-twice"];
  }
  if (detail === "invalid assignment left-hand side") return ["assignment"];
  if (detail === "missing initializer for variable") return ["no-value"];
  for (const [pattern, instead] of PYTHON_SYNTAX) {
    const [, written] = pattern.exec(line) ?? [];
    if (written) return ["python-syntax", { written, instead }];
  }
  if (/\bawait\b/.test(line) && compilesWithoutAwait(code, number)) return ["await"];
  const { open, stray } = brackets(code);
  const lineAt = (position) => code.slice(0, position).split("\n").length;
  if (stray !== undefined && lineAt(stray) <= number) return ["stray-bracket", { bracket: code[stray] }, lineAt(stray)];
  const isAtEnd = number >= lineAt(code.trimEnd().length);
  if (open.length > 0 && isAtEnd) return ["open-bracket", { bracket: code[open.at(-1)] }, lineAt(open.at(-1))];
  return ["syntax", { detail }];
}

/** Whether the line becomes valid when its `await` is removed, which shows that nothing else is wrong with it. */
function compilesWithoutAwait(code, number) {
  const lines = code.replace(/^[ \t]*import\b[^(.].*|\bexport\s+(default\b)?/gm, "").split("\n");
  const without = lines.slice(0, number).map((line, index) => (index === number - 1 ? line.replace(/\bawait\b/g, "") : line)).join("\n");
  const closing = brackets(without).open.reverse().map((index) => ")]}"["([{".indexOf(without[index])]).join("");
  try {
    new (async () => {}).constructor(`${without}\n${closing}`);
    return true;
  } catch (error) {
    return error.message === "expecting catch or finally";
  }
}

/** Explains an error of a built-in module, which has fields. */
function byCode(error) {
  const { code, module, file, path } = error;
  if (code === "MODULE_NOT_FOUND" && file) return ["no-file", { file }];
  if (code === "ENOENT" && error.syscall === "open" && typeof path === "string") return ["no-file", { file: path }];
  if (code === "ERR_MISSING_EXPORT" && missing.lacks(module, error.export)) return ["missing-member", { name: error.export }];
  if (code === "ERR_MISSING_EXPORT") return ["no-export", { module, name: error.export }];
}

const RULES = [
  ["ReferenceError", /^(\S+) is not defined$/, notDefined],
  ["ReferenceError", /^this is not initialized$/, () => ["missing-super"]],
  ["ReferenceError", /^(\S+) is not initialized$/, (name) => ["used-too-early", { name }]],
  ["TypeError", /^'([^']+)' is read-only$/, (name, { code }) => new RegExp(`\\bconst\\s+([[{][^=]*)?${whole(name)}`).test(code) && ["constant", { name }]],
  ["TypeError", /^cannot (?:read|set) property '(.*)' of (undefined|null)$/s, noProperty],
  ["TypeError", /^not a function$/, notAFunction],
  ["TypeError", /^value is not iterable$/, () => ["not-iterable"]],
  ["TypeError", /^Cannot convert undefined or null to object$/, () => ["not-an-object"]],
  ["TypeError", /^(?:class constructors must be invoked with 'new'|must be called with new)$/, () => ["needs-new"]],
  ["TypeError", /^(?:\S+ is )?not a constructor$/, () => ["not-a-class"]],
  ["TypeError", /^(?:cannot convert BigInt to number|BigInt are forbidden in JSON\.stringify)$/, () => ["big-number"]],
  ["TypeError", /^circular reference$/, () => ["circular"]],
  ["RangeError", /^invalid array length$/, () => ["array-length"]],
  ["RangeError", /^Maximum call stack size exceeded$/, () => ["recursion"]],
  ["InternalError", /^out of memory$/, () => ["memory"]],
  ["SyntaxError", /^(.*)$/s, syntax],
];

/**
 * Returns the explanation's id, its arguments and perhaps a better line number, or nothing if no rule applies.
 * `text` and `number` are the file and line of the function's own code in which the error occurred.
 */
module.exports = function explain(error, text = "", number = 1) {
  if (error.code) return byCode(error);
  if (!isFromEngine(error)) return;
  const stack = String(error.stack);
  const top = stack.split("\n", 1)[0];
  // Such an error is about a line in a built-in module, which the user cannot see.
  if (top.includes("<bramble>") && error.name === "TypeError") return;
  for (const [type, pattern, rule] of RULES) {
    const found = error.name === type && pattern.exec(error.message);
    if (!found) continue;
    const code = codeOf(text);
    const lines = code.split("\n");
    const name = /not a (function|constructor)$/.test(error.message) && missing.calledIn(lines[number - 1] ?? "", text);
    if (name) return ["missing-member", { name }];
    const before = lines.slice(0, number - 1).join("\n");
    return rule(...found.slice(1), { code, number, line: lines[number - 1] ?? "", before, stack, top });
  }
};
