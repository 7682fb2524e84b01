// Finds a function in the program's files, and works out the text and the variables that a worker needs to recreate it.
const { compiled, scopes } = /** @type {any} */ (require("../node/loader.js"));
const { IMPLICIT, parse, resolve } = require("./scopes.js");

/** @typedef {import("./scopes.js").Definition} Definition */
/** @typedef {import("./scopes.js").Reference} Reference */
/** @typedef {{file: string, source: string, definition: Definition, references: Reference[]}} Place */
/** @typedef {[start: number, end: number, text: string]} Edit */

/** The functions of each file, by their text. @type {WeakMap<object, Map<string, Place[]>>} */
const indexes = new WeakMap();

/** @param {string} source @param {number} position */
const lineAt = (source, position) => source.slice(0, position).split("\n").length;

/** @param {string} file @param {{text: string, isStrict: boolean}} unit */
function index(file, { text: source, isStrict }) {
  /** @type {Map<string, Place[]>} */
  const places = new Map();
  try {
    const { definitions, references } = parse(source, isStrict);
    for (const definition of definitions) {
      const text = source.slice(definition.start, definition.end);
      places.set(text, [...(places.get(text) ?? []), { file, source, definition, references }]);
    }
  } catch {
    // The parser does not know this syntax, so the file's functions cannot be copied.
  }
  return places;
}

/** Returns where a function may have been written. Identical functions on one line cannot be told apart. @param {Function} value */
function placesOf(value) {
  const text = Function.prototype.toString.call(value);
  const [origin, line] = ["fileName", "lineNumber"].map((key) => Reflect.get(Function.prototype, key, value));
  const places = [...compiled].flatMap(([file, unit]) => {
    if (file !== origin) return [];
    if (!indexes.has(unit)) indexes.set(unit, index(file, unit));
    return indexes.get(unit)?.get(text) ?? [];
  });
  const onLine = places.filter(({ source, definition: { start, end } }) => lineAt(source, start) <= line && line <= lineAt(source, end));
  return onLine.length > 0 ? onLine : places;
}

/** Returns whether a reference is to the function's own, unchanged name. @param {Place} place @param {Reference} reference */
function isOwnName({ definition, references }, { name, scope }) {
  const declaring = resolve(name, scope);
  if (declaring?.names.get(name) !== definition) return false;
  const isAssignment = (/** @type {Reference} */ other) => other.name === name && /^=[^=]/.test(other.next) && resolve(name, other.scope) === declaring;
  return definition.kind === "class" || (declaring.parent !== undefined && !references.some(isAssignment));
}

/** Adds every name that a direct `eval` can see. @param {Reference} reference */
function withVisibleNames(reference) {
  const all = [reference];
  /** @type {import("./scopes.js").Scope | undefined} */
  let scope = reference.name === "eval" ? reference.scope : undefined;
  for (; scope; scope = scope.parent) {
    for (const name of scope.names.keys()) if (!IMPLICIT.includes(name)) all.push({ ...reference, name, next: "" });
  }
  return all;
}

/**
 * Returns a function as an expression, with the names that it takes from the top level of its file and from enclosing scopes.
 * A class loses its static initialisers, since their results are copied, and extends `$parent`.
 * @param {Place} place @param {(name: string) => boolean} usesThis Whether the top-level function of that name mentions `this`.
 */
function extract(place, usesThis) {
  const { file, source, definition, references } = place;
  const { kind, start, end, name: ownName, heritage, parametersStart = start } = definition;
  /** @type {Edit[]} */
  const edits = definition.statics.map(([from, to]) => [from, to, ";"]);
  if (heritage) edits.push([heritage[0], heritage[1], "$parent"]);
  if (kind === "method") edits.push([start, parametersStart, `${/^(async\b(?!\s*$))?\s*\*?/.exec(source.slice(start, parametersStart))?.[0].replace(/\s/g, "")} method`]);
  const inside = references.filter((one) => one.start >= start && one.end <= end && !edits.some(([from, to]) => one.start >= from && one.end <= to));

  /** @type {Set<string>} */
  const topLevel = new Set();
  /** Each with the kind of its scope. @type {Map<string, string | undefined>} */
  const locals = new Map();
  for (const reference of inside.flatMap(withVisibleNames)) {
    const { name, previous, next } = reference;
    const scope = resolve(name, reference.scope, start);
    const needsHome = name === "super" && kind === "method";
    if ((scope && scope.start >= start && !needsHome) || isOwnName(place, reference)) continue;
    if ((scope && (scope.parent || !scopes.has(file))) || IMPLICIT.includes(name)) locals.set(name, scope?.kind);
    else topLevel.add(name);
    // Workers provide variables through `with`, which would pass its object as `this`, and in which the engine miscompiles `f?.()`.
    const isCall = next.startsWith("?.(") || (next.startsWith("(") && previous !== "new" && topLevel.has(name) && usesThis(name));
    if (isCall) edits.push([reference.start, reference.end, `$value(${name})`]);
  }
  // A recursive call must use the variable, which may hold another function by now.
  if (ownName && (topLevel.has(ownName.text) || locals.has(ownName.text))) edits.push([ownName.start, ownName.end, ""]);

  let text = source.slice(start, end);
  for (const [from, to, replacement] of edits.sort((one, other) => other[0] - one[0])) {
    text = text.slice(0, from - start) + replacement + source.slice(from, to).replace(/[^\n]/g, "") + text.slice(to - start);
  }
  const required = inside.flatMap(({ name, next }) => (name === "require" && /^\(["'`](.+)["'`]\)$/.exec(next)?.[1]) || []);
  return { text: kind === "method" ? `{${text}}.method` : text, line: lineAt(source, start), topLevel, locals, required };
}

module.exports = { placesOf, extract };
