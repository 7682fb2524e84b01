// An ESLint rule that reports JavaScript and web APIs that a supported browser lacks.
//
// It knows no types, so it reports a member only if every interface with a member of that name is unsupported, and the file
// does not define such a member itself.

import { below, complaint, lacking, lookUp } from "./support.mjs";

/** The instance members of all built-in objects and web APIs, by name. @type {Map<string, string[]>} */
const MEMBERS = new Map();
for (const feature of ["api", "javascript.builtins", "javascript.builtins.Intl"].flatMap(below).flatMap(below)) {
  const name = feature.slice(feature.lastIndexOf(".") + 1);
  // Obscure APIs use many of the names that ordinary objects have.
  const isDistinctive = /[a-z][A-Z]/.test(name) || /^(javascript\.builtins\.(?!Iterator)|api\.(Blob|Element|Request|Response)\.)/.test(feature);
  if (!lacking(feature).length || (isDistinctive && !/^api\.CSS\w+Descriptors/.test(feature) && !lookUp(feature)?.__compat?.status?.experimental)) {
    MEMBERS.set(name, [...(MEMBERS.get(name) ?? []), feature]);
  }
}

/** Features that a name alone does not reveal, by selector. The parser rejects syntax that is newer than ES2022. */
const SYNTAX = {
  StaticBlock: "javascript.classes.static.initialization_blocks",
  "Literal[raw=/\\(\\?<[=!]/], TemplateElement[value.raw=/\\(\\?<[=!]/]": "javascript.regular_expressions.lookbehind_assertion",
  "NewExpression[callee.name=FormData][arguments.length=2]": "api.FormData.FormData.submitter",
  "MemberExpression[property.name=inert]": "api.HTMLElement.inert",
  "ForOfStatement[await=true][right.property.name=body]": "api.ReadableStream.@@asyncIterator",
};

/** A call such as `map.values().filter(…)`, which needs iterator helpers. */
const ITERATOR_HELPER = "MemberExpression[object.callee.property.name=/^(keys|values|entries|matchAll)$/][object.callee.object.name!=Object]";

/** @param {string} name */
const globalFeature = (name) => [`javascript.builtins.${name}`, `api.Window.${name}`, `api.${name}`].find(lookUp);

/** @type {import("eslint").Rule.RuleModule} */
export default {
  create(context) {
    /** @type {(node: any, feature: string | undefined) => void} */
    const check = (node, feature) => {
      const message = feature && complaint(context.filename, feature);
      if (message) context.report({ node, message });
    };
    /** The identifiers that refer to global variables. */
    const globals = new Set(context.sourceCode.scopeManager.globalScope?.through.map(({ identifier }) => identifier));
    for (const { references } of context.sourceCode.scopeManager.globalScope?.variables ?? []) {
      for (const { identifier } of references) globals.add(identifier);
    }

    /** The names of the members that this file defines. @type {Set<string>} */
    const defined = new Set();
    /** @type {any[]} */
    const members = [];

    /** @param {any} node */
    function checkMember(node) {
      const { object, property: { name }, parent } = node;
      const owner = globals.has(object) && globalFeature(object.name);
      if (owner && ["window", "globalThis", "self"].includes(object.name)) return check(node, globalFeature(name));
      const known = owner && [`${owner}.${name}_static`, `${owner}.${name}`, `api.${object.name.replace(/^./, (/** @type {string} */ first) => first.toUpperCase())}.${name}`].find(lookUp);
      if (known) return check(node, known);
      // The fields of our own data are often single words that some API uses too.
      if (defined.has(name) || (parent.callee !== node && !/[a-z][A-Z]/.test(name))) return;
      const candidates = MEMBERS.get(name) ?? [];
      if (candidates.every((feature) => lacking(feature).length)) check(node, candidates[0]);
    }

    return {
      ...Object.fromEntries(Object.entries(SYNTAX).map(([selector, feature]) => [selector, (/** @type {any} */ node) => check(node, feature)])),
      Program: () => globals.forEach((node) => check(node, globalFeature(node.name))),
      "ObjectExpression > Property, MethodDefinition, PropertyDefinition": (/** @type {any} */ node) => defined.add(node.key.name),
      "AssignmentExpression[left.object.type=ThisExpression]": (/** @type {any} */ node) => defined.add(node.left.property.name),
      "MemberExpression[computed=false]": (/** @type {any} */ node) => members.push(node),
      "Program:exit": () => members.forEach(checkMember),
      [ITERATOR_HELPER]: (/** @type {any} */ node) => check(node, `javascript.builtins.Iterator.${node.property.name}`),
      "AwaitExpression:not(:function *)": (/** @type {any} */ node) => {
        if (context.filename.includes("/static/pages/")) return;
        context.report({ node, message: "Safari can run the importers of a module before its top-level await has finished. Use it only in a page's own module." });
      },
    };
  },
};
