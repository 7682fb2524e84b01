// `util.inspect`: shows values in the layout of Node.js, because what a script prints is its response.
const host = require("./host.js");

const custom = Symbol.for("nodejs.util.inspect.custom");
const defaultOptions = { showHidden: false, depth: 2, colors: false, customInspect: true, maxArrayLength: 100, maxStringLength: 10_000, breakLength: 80, compact: 3, sorted: false, numericSeparator: false };

/** @typedef {Record<string, any> & {parents: object[], circular: object[], indent: number, lastLevel: number}} State */
/**
 * How an object is shown: `label open entries, properties close`, or only `label` if it is bare and has no properties.
 * @typedef {{label: string, isBare?: boolean, isList?: boolean, entries?: () => string[], hides?: (key: string) => boolean}} Shape
 */

/** @type {Record<string, string>} */
const ESCAPES = { "\b": "\\b", "\t": "\\t", "\n": "\\n", "\f": "\\f", "\r": "\\r", "\\": "\\\\" };

/** Returns the number of columns that a string takes in a terminal. @param {string} text */
function widthOf(text) {
  if (!/[^ -~]/.test(text)) return text.length;
  const wide = /[\p{Emoji_Presentation}\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\uff01-\uff60]/gu;
  return [...text.replace(/[\p{Mn}\p{Cf}\p{Cc}]/gu, "").replace(wide, "..")].length;
}

/** @param {string} text */
function quoted(text) {
  const mark = ["'", '"', "`"].find((one) => !text.includes(one) && !(one === "`" && text.includes("${"))) ?? "'";
  const escaped = text.replace(/[\p{Cc}\p{Cs}\\]/gu, (letter) => {
    const code = letter.charCodeAt(0).toString(16);
    return ESCAPES[letter] ?? (code.length > 2 ? `\\u${code}` : `\\x${code.toUpperCase().padStart(2, "0")}`);
  });
  return mark + escaped.replaceAll(mark, `\\${mark}`) + mark;
}

/** @param {number} count @param {string} noun */
const counted = (count, noun) => `${count} ${noun}${count === 1 ? "" : "s"}`;

/** Groups digits in threes, starting from the decimal point. @param {string} number */
function separated(number) {
  if (number.includes("e")) return number;
  const [whole, fraction] = number.split(".");
  return whole.replace(/\B(?=(\d{3})+n?$)/g, "_") + (fraction ? `.${fraction.replace(/\d{3}\B/g, "$&_")}` : "");
}

/** @param {State} state @param {unknown} value @returns {string} */
function primitive(state, value) {
  if (state.numericSeparator && (typeof value === "number" || typeof value === "bigint")) return separated(primitive({ ...state, numericSeparator: false }, value));
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value !== "string") return Object.is(value, -0) ? "-0" : String(value);
  const text = value.slice(0, state.maxStringLength ?? Infinity);
  const rest = text.length < value.length ? `... ${counted(value.length - text.length, "more character")}` : "";
  const isLong = state.compact !== true && text.length > 16 && text.length > state.breakLength - state.indent - 4;
  return (isLong ? text.split(/(?<=\n)/) : [text]).map(quoted).join(` +\n${" ".repeat(state.indent + 2)}`) + rest;
}

/** Returns the lines of an error's stack that are in the function's code, each after a newline. @param {Error} error */
function framesOf(error) {
  const lines = String(error.stack ?? "").split("\n");
  return lines.filter((line) => /^\s+at /.test(line) && !/<bramble>|\(native\)/.test(line)).map((line) => `\n${line}`).join("");
}

/** @param {object} value @returns {string | null} */
function classOf(value) {
  for (let link = value; link; link = Object.getPrototypeOf(link)) {
    const type = link === Promise.prototype ? Promise : Object.getOwnPropertyDescriptor(link, "constructor")?.value;
    if (typeof type === "function" && type.name && Object.prototype.isPrototypeOf.call(type.prototype ?? {}, value)) return type.name;
  }
  return Object.getPrototypeOf(value) ? "Object" : null;
}

/** @param {State} state @param {unknown} value @param {number} level */
function nested(state, value, level) {
  state.indent += 2;
  const text = show(state, value, level + 1);
  state.indent -= 2;
  return text;
}

/** @param {State} state @param {any[]} list @param {number} level */
function elements(state, list, level) {
  const output = [];
  let index = 0;
  while (index < list.length && output.length < (state.maxArrayLength ?? Infinity)) {
    if (Object.hasOwn(list, index)) {
      output.push(nested(state, list[index++], level));
      continue;
    }
    const next = Number(Object.keys(list).find((key) => Number(key) > index) ?? list.length);
    output.push(`<${counted(next - index, "empty item")}>`);
    index = next;
  }
  return index < list.length ? [...output, `... ${counted(list.length - index, "more item")}`] : output;
}

/** @param {Function} value @param {string | null} type */
function functionLabel(value, type) {
  if (!/^class\b/.test(Function.prototype.toString.call(value))) return `[${type ?? "Function"}${value.name ? `: ${value.name}` : " (anonymous)"}]`;
  const parent = Object.getPrototypeOf(value)?.name;
  return `[class ${value.name || "(anonymous)"}${parent ? ` extends ${parent}` : ""}]`;
}

/** @param {State} state @param {any} value @param {number} level @returns {Shape} */
function shapeOf(state, value, level) {
  const type = classOf(value);
  const tag = value[Symbol.toStringTag];
  const named = (size = "") => {
    if (type === null) return `[${tag === "Module" ? tag : Array.isArray(value) ? "Array" : "Object"}${size}: null prototype]`;
    return `${type}${size}${typeof tag === "string" && tag && tag !== type ? ` [${tag}]` : ""}`;
  };
  const isIndex = (/** @type {string} */ key) => /^(0|[1-9]\d*)$/.test(key);
  const inner = (/** @type {unknown} */ one) => nested(state, one, level);
  if (Array.isArray(value) || (ArrayBuffer.isView(value) && !(value instanceof DataView))) {
    const list = /** @type {any[]} */ (value);
    return { label: type === "Array" ? "" : named(`(${list.length})`), isList: true, hides: isIndex, entries: () => elements(state, list, level) };
  }
  if (value instanceof Set) return { label: named(`(${value.size})`), entries: () => elements(state, [...value], level) };
  if (value instanceof Map) return { label: named(`(${value.size})`), entries: () => [...value].map((pair) => pair.map(inner).join(" => ")) };
  if (value instanceof WeakMap || value instanceof WeakSet) return { label: named(), entries: () => ["<items unknown>"] };
  if (typeof value === "function") return { label: functionLabel(value, type), isBare: true };
  if (value instanceof RegExp) return { label: String(value), isBare: true };
  if (value instanceof Date) return { label: Number.isNaN(value.getTime()) ? "Invalid Date" : value.toISOString(), isBare: true };
  if (value instanceof Error) {
    const name = value.name === "Error" && type?.endsWith("Error") ? type : value.name;
    const [head, frames] = [value.message ? `${name}: ${value.message}` : String(name), framesOf(value)];
    const label = (frames ? head + frames : `[${head}]`).replaceAll("\n", `\n${" ".repeat(state.indent)}`);
    return { label, isBare: true, hides: (key) => ["name", "message", "stack"].includes(key) };
  }
  if ([Number, String, Boolean, BigInt, Symbol].some((box) => value instanceof box)) {
    return { label: `[${type}: ${primitive(state, value.valueOf())}]`, isBare: true, hides: isIndex };
  }
  if (value instanceof ArrayBuffer) {
    const bytes = [...new Uint8Array(value, 0, Math.min(value.byteLength, 100))].map((byte) => byte.toString(16).padStart(2, "0"));
    const more = value.byteLength > 100 ? ` ... ${counted(value.byteLength - 100, "more byte")}` : "";
    return { label: named(), entries: () => [`[Uint8Contents]: <${bytes.join(" ")}${more}>`, `[byteLength]: ${value.byteLength}`] };
  }
  if (value instanceof Promise) {
    const [status, result] = host.promiseState(value);
    return { label: named(), entries: () => [status === "pending" ? "<pending>" : (status === "rejected" ? "<rejected> " : "") + inner(result)] };
  }
  if (Object.prototype.toString.call(value) === "[object Arguments]") {
    return { label: "[Arguments]", isList: true, hides: isIndex, entries: () => elements(state, [...value], level) };
  }
  return { label: named() === "Object" ? "" : named() };
}

/** @param {State} state @param {any} owner @param {string | symbol} key @param {number} level */
function property(state, owner, key, level) {
  const { get, set, enumerable } = Object.getOwnPropertyDescriptor(owner, key) ?? {};
  const isAccessor = (get || set) && owner[Symbol.toStringTag] !== "Module";
  const text = isAccessor ? `[${[get && "Getter", set && "Setter"].filter(Boolean).join("/")}]` : nested(state, owner[key], level);
  if (key === "__proto__") return `['__proto__']: ${text}`;
  if (typeof key === "symbol" || !enumerable) return `[${String(key)}]: ${text}`;
  return `${/^[a-zA-Z_]\w*$/.test(key) ? key : quoted(key)}: ${text}`;
}

/** Arranges many short elements in columns. @param {State} state @param {string[]} output @param {any[]} list */
function inColumns(state, output, list) {
  const cells = output.length > (state.maxArrayLength ?? Infinity) ? output.slice(0, -1) : output;
  const widths = cells.map(widthOf);
  const total = widths.reduce((sum, width) => sum + width + 2, 0);
  const widest = widths.reduce((most, width) => Math.max(most, width)) + 2;
  if (widest * 3 + state.indent >= state.breakLength || (total / widest <= 5 && widest > 8)) return output;
  // Aims at a square block, given that characters are 2.5 times as high as they are wide.
  const effective = Math.max(widest - 3 - Math.sqrt(widest - total / output.length), 1);
  const fitting = Math.floor((state.breakLength - state.indent) / widest);
  const count = Math.min(Math.round(Math.sqrt(2.5 * effective * cells.length) / effective), fitting, state.compact * 4, 15);
  if (count <= 1) return output;
  const columns = Array(count).fill(0);
  widths.forEach((width, index) => (columns[index % count] = Math.max(columns[index % count], width)));
  const isNumeric = output.every((_, index) => typeof list[index] === "number" || typeof list[index] === "bigint");
  const rows = [];
  for (let start = 0; start < cells.length; start += count) {
    const row = cells.slice(start, start + count).map((cell, column, all) => {
      const padding = " ".repeat(columns[column] - widths[start + column]);
      if (column === all.length - 1) return isNumeric ? padding + cell : cell;
      return isNumeric ? `${padding}${cell}, ` : `${cell}, ${padding}`;
    });
    rows.push(row.join(""));
  }
  return [...rows, ...output.slice(cells.length)];
}

/** @param {State} state @param {any} value @param {number} level @returns {string} */
function show(state, value, level) {
  if (Object(value) !== value) return primitive(state, value);
  const depth = state.depth ?? Infinity;
  if (state.customInspect && typeof value[custom] === "function" && value.constructor?.prototype !== value) {
    const { breakLength, compact } = state;
    const result = value[custom](depth - level, { ...defaultOptions, breakLength, compact, depth: depth - level, stylize: String }, inspect);
    if (result !== value) return typeof result === "string" ? result.replaceAll("\n", `\n${" ".repeat(state.indent)}`) : show(state, result, level);
  }
  if (state.parents.includes(value)) {
    if (!state.circular.includes(value)) state.circular.push(value);
    return `[Circular *${state.circular.indexOf(value) + 1}]`;
  }

  const { label, isBare, isList, entries, hides } = shapeOf(state, value, level);
  const isShown = (/** @type {string | symbol} */ key) =>
    state.showHidden || Object.prototype.propertyIsEnumerable.call(value, key) || (value instanceof Error && (key === "cause" || key === "errors"));
  // Listing the keys of a long array would take longer than showing it.
  const keys = isList && value.length > 1000 ? [] : Reflect.ownKeys(value).filter((key) => !(typeof key === "string" && hides?.(key)) && isShown(key));
  const [open, close] = isList ? "[]" : "{}";
  const opening = label ? `${label} ${open}` : open;
  if (keys.length === 0 && (!entries || (isList ? value.length : value.size) === 0)) return isBare ? label : opening + close;
  if (level > depth) return classOf(value) === null ? label : `[${classOf(value)}]`;

  state.parents.push(value);
  state.lastLevel = level;
  const items = entries?.() ?? [];
  const properties = keys.map((key) => property(state, value, key, level));
  const output = [...items, ...(state.sorted ? properties.sort() : properties)];
  state.parents.pop();

  const reference = state.circular.includes(value) ? `<ref *${state.circular.indexOf(value) + 1}> ` : "";
  const compact = state.compact === true ? Infinity : Number(state.compact);
  const lines = isList && compact >= 1 && state.compact !== true && output.length > 6 ? inColumns(state, output, value) : output;
  if (lines.length === output.length && state.lastLevel - level < compact) {
    const width = output.reduce((sum, text) => sum + text.length + 2, state.indent + reference.length + opening.length + 10 - Number(Boolean(isBare)));
    const line = `${reference}${opening} ${output.join(", ")} ${close}`;
    if (width <= state.breakLength && !line.includes("\n")) return line;
  }
  const newline = `\n${" ".repeat(state.indent)}`;
  return `${reference}${opening}${newline}  ${lines.join(`,${newline}  `)}${newline}${close}`;
}

/** @param {unknown} value @param {any} [options] or `showHidden` in the older form @param {number | null} [depth] @returns {string} */
function inspect(value, options, depth) {
  const given = typeof options === "object" && options !== null ? options : { showHidden: options, depth };
  const defined = Object.entries(given).filter(([, option]) => option !== undefined);
  return show({ ...defaultOptions, ...Object.fromEntries(defined), parents: [], circular: [], indent: 0, lastLevel: 0 }, value, 0);
}
inspect.custom = custom;
inspect.defaultOptions = defaultOptions;

module.exports = { inspect, widthOf, framesOf };
