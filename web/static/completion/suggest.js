// Decides what to suggest at the cursor.

import { REQUIRED, withoutRequire } from "./javascript.js";
import { memberOf, resolve } from "./scope.js";

/** @typedef {import("./catalogue.js").Entry} Entry */
/** @typedef {import("./scope.js").Language} Language */
/** @typedef {{ name: string, entry: Entry, needs?: string }} Suggestion `needs` is a name that must be imported for it. */

/** How much code before the cursor can belong to one path or import, in characters. */
const LOOKBACK = 400;

/** @type {(entry: Entry | undefined, needs?: string) => Suggestion[]} */
const membersOf = (entry, needs) => Object.entries(entry?.members ?? {}).map(([name, member]) => ({ name, entry: member, needs }));

/**
 * Returns the helpers that the code has not imported, apart from those whose name it uses for something else.
 * @param {Language} language
 * @param {string} code
 * @param {import("./scope.js").Scope} scope
 */
function missingImports({ module, importable }, code, scope) {
  const isDefined = (/** @type {string} */ name) => new RegExp(String.raw`\b(?:def|class|for|as|import|function|const|let|var) +${name}\b|^[ \t]*${name} *=`, "m").test(code);
  return new Map(importable.filter((name) => !scope.has(name) && !isDefined(name)).map((name) => [name, memberOf(module, name) ?? module]));
}

/**
 * Returns everything that fits at `start`, where a word begins.
 * @param {Language} language
 * @param {{ code: string, start: number, cursor: number, isText: boolean }} position
 * @returns {Suggestion[]}
 */
function candidates(language, { code, start, cursor, isText }) {
  const before = code.slice(Math.max(0, start - LOOKBACK), start);
  const importing = language.importing(before, code.slice(cursor, cursor + LOOKBACK));
  if (importing === "module") return [{ name: "bramble", entry: language.module }];
  if (isText) return [];
  if (importing === "helper") return membersOf(language.module);
  // The user is choosing a new name, or importing from another module.
  if (/\b(?:def|class|for|as|import|function|const|let|var) +$/.test(before)) return [];

  const scope = language.scopeAt(code, cursor);
  const missing = missingImports(language, code, scope);
  if (!before.endsWith(".")) {
    scope.delete(REQUIRED);
    return [...scope, ...missing].map(([name, entry]) => ({ name, entry, needs: missing.has(name) ? name : undefined }));
  }
  // `status` and `headers` return the context, so their calls can be chained.
  const chain = withoutRequire(before).replace(/\s*\.(?:status|headers)\((?:[^()]|\([^()]*\))+\)\s*/g, "");
  const path = /[\p{L}\d_$.?]*$/u.exec(chain)?.[0].replace(/\??\.$/, "") ?? "";
  const [root = ""] = path.split(".");
  return missing.has(root) ? membersOf(resolve(missing, path), root) : membersOf(resolve(scope, path));
}

/**
 * Returns the suggestions for the word that ends at the cursor, and the position where that word starts.
 * @param {Language} language
 * @param {object} position
 * @param {string} position.code
 * @param {number} position.cursor
 * @param {boolean} position.isText Whether the cursor is in a string or a comment.
 * @param {boolean} position.isRequested Whether the user has asked for suggestions instead of just typing.
 */
export function suggest(language, { code, cursor, isText, isRequested }) {
  const before = code.slice(Math.max(0, cursor - LOOKBACK), cursor);
  const word = /[\p{L}\d_$]*$/u.exec(before)?.[0] ?? "";
  const start = cursor - word.length;
  const isExpected = before.endsWith(".") || language.importing(before, code.slice(cursor, cursor + LOOKBACK)) === "helper";
  if (!word && !isExpected && !isRequested) return { start, suggestions: [] };
  const suggestions = candidates(language, { code, start, cursor, isText })
    .filter(({ name, needs }) => name.toLowerCase().startsWith(word.toLowerCase()) && (name !== word || needs || isRequested));
  return { start, suggestions };
}
