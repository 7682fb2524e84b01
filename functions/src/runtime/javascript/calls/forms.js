// Parses nested form fields and multipart forms.

/** The deepest nesting in a field's name. Express has the same limit. */
const DEEPEST = 32;

/** @typedef {string | Field[] | Map<string, Field>} Field */

/** @param {Field} field */
const asMap = (field) => (field instanceof Map ? field : new Map(Object.entries(field)));

/**
 * Adds a field to an earlier one with the same name.
 * @param {Field | undefined} earlier
 * @param {Field} later
 * @returns {Field}
 */
function merge(earlier, later) {
  if (earlier === undefined) return later;
  if (typeof earlier === "string") return Array.isArray(later) ? [earlier, ...later] : [earlier, later];
  if (typeof later === "string") {
    if (!Array.isArray(earlier)) return [earlier, later];
    earlier.push(later);
    return earlier;
  }
  if (Array.isArray(earlier) && Array.isArray(later)) {
    later.forEach((item, index) => {
      if (!(index in earlier)) earlier[index] = item;
      else if (typeof item === "string" || typeof earlier[index] === "string") earlier.push(item);
      else earlier[index] = merge(earlier[index], item);
    });
    return earlier;
  }
  const all = asMap(earlier);
  for (const [name, item] of asMap(later)) all.set(name, merge(all.get(name), item));
  return all;
}

/**
 * @param {Field} field
 * @returns {unknown}
 */
function plain(field) {
  if (typeof field === "string") return field;
  if (Array.isArray(field)) return Object.values(field).map(plain);
  return Object.fromEntries([...field].filter(([name]) => name !== "__proto__").map(([name, item]) => [name, plain(item)]));
}

/**
 * Turns `a[b]=1` into `{a: {b: "1"}}`, and `a[]=1` or `a[0]=1` into `{a: ["1"]}`, as Express does.
 * @param {Record<string, string | string[]>} fields
 * @returns {unknown} Undefined if a name is nested too deeply.
 */
function nest(fields) {
  const longest = Math.max(100, Object.keys(fields).length);
  /** @type {Field} */
  let all = new Map();
  for (const [name, value] of Object.entries(fields)) {
    if (name === "") continue;
    const start = name.split("[", 1)[0];
    const steps = [...name.slice(start.length).matchAll(/\[([^\]]*)\]|(\[[^\]]*$)/g)].map((step) => step[1] ?? step[2]);
    if (steps.length > DEEPEST) return undefined;
    /** @type {Field} */
    let field = value;
    for (const step of steps.reverse()) {
      if (step === "") field = Array.isArray(field) ? field : [field];
      else if (/^(0|[1-9]\d*)$/.test(step) && Number(step) < longest) field = Object.assign([], { [step]: field });
      else field = new Map([[step, field]]);
    }
    all = merge(all, start ? new Map([[start, field]]) : field);
  }
  return plain(all);
}

/**
 * Splits a `multipart/form-data` body. Incomplete parts are left out.
 * @param {string} body A character for each byte.
 * @param {string} type The request's content type.
 * @returns {{name: string, filename?: string, type?: string, content: string}[]} Also with a character for each byte.
 */
function multipart(body, type) {
  const parameter = (/** @type {string} */ header, /** @type {string} */ wanted) => {
    const all = [...header.matchAll(/;\s*([\w*-]+)=(?:"((?:[^"\\]|\\.)*)"|([^;\s]*))/g)];
    const found = all.find((one) => one[1].toLowerCase() === wanted);
    return found && (found[2]?.replace(/\\(["\\])/g, "$1").replaceAll("%22", '"') ?? found[3]);
  };
  const boundary = parameter(type, "boundary");
  if (!boundary) return [];
  return `\r\n${body}`.split(`\r\n--${boundary}`).slice(1, -1).flatMap((part) => {
    const end = part.indexOf("\r\n\r\n");
    const head = part.slice(0, Math.max(end, 0));
    const disposition = /^content-disposition:(.*)/im.exec(head)?.[1] ?? "";
    const name = parameter(disposition, "name");
    if (name === undefined) return [];
    const type = /^content-type:(.*)/im.exec(head)?.[1].trim();
    return [{ name, filename: parameter(disposition, "filename"), type, content: part.slice(end + 4) }];
  });
}

module.exports = { nest, multipart };
