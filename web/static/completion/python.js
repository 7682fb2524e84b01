// Finds the imports of `bramble` and the handler's parameters in Python code.

import { PYTHON, PYTHON_BODY } from "./catalogue.js";
import { bind, bindMembers, resolve } from "./scope.js";

const { bramble, event, context } = PYTHON;

/** The names in the module's `__all__`. */
const STAR = "Error, call, kv, publish";

/**
 * Returns the handler's parameters if `before` ends inside the handler.
 * @param {string} before The code up to the cursor.
 */
function parametersAt(before) {
  const [, list, body = ""] = /^def\s+handle\s*\(([^)]*)\)([^]*)/m.exec(before) ?? [];
  if (!list || /\n[\p{L}_@]/u.test(body)) return [];
  return list.replace(/\[[^]*?\]/g, "").split(",").map((parameter) => parameter.replace(/[:=][^]*/, "").trim()).filter(Boolean);
}

/** @type {import("./scope.js").Language} */
export const python = {
  module: bramble,

  scopeAt(code, cursor) {
    /** @type {import("./scope.js").Scope} */
    const scope = new Map();
    for (const [, list = ""] of code.matchAll(/^[ \t]*import[ \t]+([^#\n]+)/gm)) bindMembers(scope, list, { about: "", members: { bramble } });
    for (const [, bracketed, plain = ""] of code.matchAll(/^[ \t]*from +bramble +import *(?:\(([^)]*)\)|([^#\n]*))/gm)) {
      bindMembers(scope, (bracketed ?? plain).replace(/#.*/g, "").replace("*", STAR), bramble);
    }
    const [first, second] = parametersAt(code.slice(0, cursor));
    bind(scope, first, second ? event : PYTHON_BODY);
    bind(scope, second, context);
    for (const [, name, path = ""] of code.matchAll(/^[ \t]*(\w+) *= *([\w.]+) *(?:#.*)?$/gm)) bind(scope, name, resolve(scope, path));
    return scope;
  },

  importing(before) {
    if (/^[ \t]*from +bramble +import(?: +(?:[\w ]+, *)*| *\((?:[\w\s]+,)*\s*)(?![^])/m.test(before)) return "helper";
    return /^[ \t]*(?:from +|import +(?:[\w. ]+, *)*)(?![^])/m.test(before) ? "module" : undefined;
  },

  // `map` would hide the built-in function.
  importable: ["bramble", "kv", "call", "publish"],

  importOf: (name, code) => ({
    from: /^[^]*^from __future__ .*\n/m.exec(code)?.[0].length ?? 0,
    insert: name === "bramble" ? "import bramble\n" : `from bramble import ${name}\n`,
  }),
};
