// An ESLint rule that reports CSS that a supported browser lacks, unless it is inside `@supports` or follows a fallback.

import { below, complaint } from "./support.mjs";

/** CSS functions, such as `color-mix`, by name. */
const FUNCTIONS = new Map([...below("css.types").flatMap(below), ...below("css.types")].map((feature) => [feature.split(".").at(-1), feature]));

/** Units that MDN lists in groups. @type {[RegExp, string][]} */
const UNITS = [[/^cq/, "container_query_length_units"], [/^dv/, "viewport_percentage_units_dynamic"], [/^lv/, "viewport_percentage_units_large"], [/^sv/, "viewport_percentage_units_small"]];

/** @type {import("@eslint/css").CSSRuleDefinition} */
export default {
  create(context) {
    const { sourceCode } = context;
    /** @type {(node: any) => any[]} */
    const ancestors = (node) => sourceCode.getAncestors(node);
    /** @type {(node: any) => any} */
    const declarationOf = (node) => [...ancestors(node), node].findLast(({ type }) => type === "Declaration");
    /** @type {(declaration: any) => string[]} */
    const earlierProperties = (declaration) => {
      const siblings = [...(ancestors(declaration).at(-1).children ?? [])];
      return siblings.slice(0, siblings.indexOf(declaration)).map(({ property }) => property);
    };

    /** @type {(node: any, feature: string | undefined) => void} */
    function check(node, feature) {
      if (!feature || ancestors(node).some(({ type, name }) => type === "Atrule" && name === "supports")) return;
      const declaration = declarationOf(node);
      const earlier = declaration ? earlierProperties(declaration) : [];
      // A browser cannot reject a value with `var()` while parsing, so such a value always replaces its fallback.
      if (earlier.includes(declaration?.property) && !sourceCode.getText(declaration).includes("var(")) return;
      const message = complaint(context.filename, feature, earlier.includes(`-webkit-${declaration?.property}`) ? "-webkit-" : undefined);
      if (message) context.report({ loc: node.loc, message });
    }

    return {
      Atrule: (node) => check(node, `css.at-rules.${node.name}`),
      "Atrule[name=media] FeatureRange": (/** @type {any} */ node) => check(node, "css.at-rules.media.range_syntax"),
      "Rule Rule": (/** @type {any} */ node) => check(node, "css.selectors.nesting"),
      "PseudoClassSelector, PseudoElementSelector": (/** @type {any} */ node) => check(node, node.name.startsWith("-") ? undefined : `css.selectors.${node.name}`),
      Declaration(node) {
        check(node, `css.properties.${node.property}`);
        const isShorthand = node.property === "text-decoration" && sourceCode.getText(node.value).trim().includes(" ");
        if (isShorthand) check(node, "css.properties.text-decoration.includes_color-and-style");
      },
      "Declaration > Value > Identifier": (/** @type {any} */ node) => check(node, `css.properties.${declarationOf(node).property}.${node.name}`),
      Function: (node) => check(node, FUNCTIONS.get(node.name)),
      Dimension: (node) => check(node, `css.types.length.${UNITS.find(([pattern]) => pattern.test(node.unit))?.[1] ?? node.unit}`),
    };
  },
};
