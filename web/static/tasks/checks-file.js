// Reads and writes single checks in a task's checks file, so that the rest of the file stays as its author typed it.
// The bramble validates the file.

export const CHECKS_FILE = "teacher/checks.toml";

/** @typedef {Record<string, string>} Fields */
/** A check, and its place in the file. @typedef {{ fields: Fields, start: number, end: number }} Entry */

/** Matches spaces, a comment, the heading of a check, or a key with one of TOML's four kinds of string. */
const TOKEN = /\s+|#.*|(\[\[\s*check\s*\]\])|["']?(\w+)["']?\s*=\s*("""(?:\\[^]|[^\\])*?"{3,5}|'''[^]*?'{3,5}|"(?:\\.|[^"\\\n])*"|'[^'\n]*')/gy;

/** @type {Record<string, string>} */
const ESCAPES = { b: "\b", e: "\x1b", f: "\f", n: "\n", r: "\r", t: "\t", '"': '"', "\\": "\\" };

/** Returns the value of a TOML string. @param {string} quoted */
function unquote(quoted) {
  const text = /^("""|''')/.test(quoted) ? quoted.slice(3, -3).replace(/^\r?\n/, "") : quoted.slice(1, -1);
  if (quoted.startsWith("'")) return text;
  return text.replace(/\\(?:(x[\da-fA-F]{2}|u[\da-fA-F]{4}|U00(?:10|0[\da-fA-F])[\da-fA-F]{4})|[ \t\r]*\n\s*|(.))/g, (escape, code, letter) => {
    if (code) return String.fromCodePoint(parseInt(code.slice(1), 16));
    return letter ? ESCAPES[letter] ?? escape : "";
  });
}

/** Returns `text` as a TOML string, on several lines if it has them. @param {string} text */
function quote(text) {
  const lines = text.split("\n").map((line) => JSON.stringify(line).slice(1, -1));
  return lines.length > 1 ? `"""\n${lines.join("\n")}"""` : `"${lines[0]}"`;
}

/** Returns the text of one check. @param {Fields} fields */
export const writeCheck = (fields) => ["[[check]]", ...Object.entries(fields).map(([key, value]) => `${key} = ${quote(value)}`)].join("\n");

/** Returns the checks in `file`, or undefined if it holds anything else. @param {string} file */
export function readChecks(file) {
  /** @type {Entry[]} */
  const entries = [];
  let end = 0;
  for (const [token, heading, key, value] of file.matchAll(TOKEN)) {
    const start = end;
    end += token.length;
    if (heading) entries.push({ fields: {}, start, end });
    if (!key) continue;
    const entry = entries.at(-1);
    if (!entry || key in entry.fields) return undefined;
    entry.fields[key] = unquote(value);
    entry.end = end;
  }
  return end === file.length ? entries : undefined;
}
