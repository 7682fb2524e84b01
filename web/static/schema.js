// Schemas of the API, as people read them, and what a body may begin with.

import { h } from "./dom.js";
import { t } from "./texts.js";

const WORDS = { string: t("schema.text"), integer: t("schema.number"), number: t("schema.number"), boolean: t("schema.boolean"), object: t("schema.object") };

/** Levels of an object that are written out: some contain others of their kind. */
const DEEPEST = 4;

/** A description of the API's, which is English on every page, with names in backticks. */
export const words = (text = "") => h("span", { lang: "en" }, text.split("`").map((part, place) => (place % 2 ? h("code", null, part) : part)));

/** Reads schemas that may refer to these `named` ones: `{ outline(schema), sample(schema) }`. */
export function reader(named) {
  /** The schema that one stands for: it may refer to another, or allow null besides. */
  function plain(schema) {
    const { $ref: reference, allOf, anyOf, ...own } = schema;
    const meant = reference ? named[reference.split("/").at(-1)] : (allOf ?? anyOf)?.[0];
    return meant ? { ...plain(meant), ...own } : own;
  }

  function kind(schema) {
    const { type, items, enum: values, additionalProperties: other } = plain(schema);
    if (values) return values.map((value) => JSON.stringify(value)).join(", ");
    if (type === "array") return t("schema.list", { kind: kind(items ?? {}) });
    if (other && typeof other === "object") return t("schema.map", { kind: kind(other) });
    return WORDS[type] ?? t("schema.anything");
  }

  function outline(schema, depth = 0) {
    const { type, items, properties, required = [] } = plain(schema);
    if (type === "array" && items) return outline(items, depth);
    if (!properties || depth === DEEPEST) return null;
    return h("ul", { class: "outline" }, Object.entries(properties).map(([name, one]) => h("li", null,
      h("code", null, name), " ", h("span", { class: "faint" }, required.includes(name) ? t("schema.required", { kind: kind(one) }) : kind(one)), " ", words(plain(one).description), outline(one, depth + 1))));
  }

  function sample(schema) {
    const { type, properties = {}, required = [], enum: [first] = [], default: usual } = plain(schema);
    if (type === "object") {
      const shown = Object.entries(properties).filter(([name, one]) => required.includes(name) || !(one.nullable || one.anyOf));
      return Object.fromEntries(shown.map(([name, one]) => [name, sample(one)]));
    }
    return usual ?? first ?? { string: "", integer: 0, number: 0, boolean: false, array: [] }[type] ?? null;
  }

  return { kind, outline, sample };
}
