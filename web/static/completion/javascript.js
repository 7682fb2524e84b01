// Finds the imports of `bramble` and the handler's parameters in JavaScript code.

import { JAVASCRIPT } from "./catalogue.js";
import { bind, bindMembers, memberOf, resolve } from "./scope.js";

/** @typedef {import("./scope.js").Scope} Scope */

const { bramble, event, context } = JAVASCRIPT;

/** The name under which `require("bramble")` is in scope. */
export const REQUIRED = "$required";

/**
 * Replaces each `require("bramble")` with a name, so that it can start a path.
 * @param {string} code
 */
export const withoutRequire = (code) => code.replace(/require\(\s*["']bramble["']\s*\)/g, () => REQUIRED);

/**
 * Returns the handler's parameters, each a name or a pattern in braces.
 * @param {string} code
 * @param {number} cursor Nothing is returned if the handler starts after it.
 */
function parametersAt(code, cursor) {
  const exported = /(?:module\.exports\s*=|export\s+default)\s*(\w+)\s*;?\s*$/m.exec(code)?.[1] ?? "handler";
  const name = String.raw`(?:module\.exports|export\s+default|\b(?:handler?|${exported})\b)`;
  const start = String.raw`\s*[=:]?\s*(?:async\b\s*)?(?:function\b[\s\w]*)?`;
  const handler = new RegExp(String.raw`${name}${start}(?:\(([^)]*)\)\s*(?:=>|\{)|(\w+)\s*=>)`);
  const [, list, single = ""] = handler.exec(code.slice(0, cursor)) ?? [];
  const parameters = (list ?? single).match(/(?:\{[^}]*\}|[^,])+/g) ?? [];
  return parameters.map((parameter) => parameter.replace(/=[^}]*(?:\{\})?\s*$/, "").trim());
}

/**
 * Binds a name, or the members in a pattern such as `{ kv, call }`.
 * @param {Scope} scope
 * @param {string} pattern
 * @param {import("./catalogue.js").Entry | undefined} entry
 */
function bindPattern(scope, pattern, entry) {
  if (pattern.startsWith("{")) bindMembers(scope, pattern.slice(1, -1), entry);
  else bind(scope, pattern, entry);
}

/** @type {import("./scope.js").Language} */
export const javascript = {
  module: bramble,

  scopeAt(code, cursor) {
    /** @type {Scope} */
    const scope = new Map([[REQUIRED, bramble]]);
    // The runtime also provides `kv` as a global.
    bind(scope, "kv", memberOf(bramble, "kv"));
    for (const [, clause = ""] of code.matchAll(/^[ \t]*import\s*([^;"']+?)\s*from\s*["']bramble["']/gm)) {
      for (const pattern of clause.replace(/\*\s*as\b/, "").match(/\{[^}]*\}|[\w$]+/g) ?? []) bindPattern(scope, pattern, bramble);
    }
    const [first = "", second = ""] = parametersAt(code, cursor);
    bindPattern(scope, first, event);
    if (!/^(callback|cb|done)$/.test(second)) bindPattern(scope, second, context);
    const declaration = /^[ \t]*(?:const|let|var)\s*(\{[^}]*\}|[\w$]+)\s*=\s*([\w$.]+)[ \t]*(?:;|\/\/|$)/gm;
    for (const [, pattern = "", path = ""] of withoutRequire(code).matchAll(declaration)) bindPattern(scope, pattern, resolve(scope, path));
    return scope;
  },

  importing(before, after) {
    if (/(?:require\(|\bfrom|\bimport)\s*["']$/.test(before)) return "module";
    const isInBraces = /\{(?:[\w\s:]+,)*\s*$/.test(before);
    return isInBraces && /^[\w\s:,]*\}\s*(?:=\s*require\(|from)\s*["']bramble["']/.test(after) ? "helper" : undefined;
  },

  importable: ["bramble", "call", "map", "publish"],

  importOf(name, code) {
    const pattern = name === "bramble" ? name : `{ ${name} }`;
    return {
      from: /^(?:#!.*\n)?(?:["']use strict["'];?\n)?/.exec(code)?.[0].length ?? 0,
      insert: /^(?:import|export)\b/m.test(code) ? `import ${pattern} from "bramble";\n` : `const ${pattern} = require("bramble");\n`,
    };
  },
};
