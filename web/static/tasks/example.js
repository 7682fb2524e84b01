// Shows the teacher what the model answer does with a check's input, and lets them change its results.

import { asSentence, json, send } from "../api.js";
import { h, withCode } from "../dom.js";
import { t } from "../texts.js";
import { drawingOf } from "./drawing.js";
import { part } from "./page.js";

/** @typedef {{ text: string, result?: boolean }} Piece */
/**
 * @typedef {{ output: Piece[], random: boolean, drawing?: import("./drawing.js").Shape[], pins?: number[], error?: string,
 *   warnings?: string[] }} Example
 */

/** Longer outputs are shown only in part, because each word is a button. */
const MAX_PIECES = 600;

/**
 * Creates the preview. `require` and `ignore` hold the words that the teacher has added and removed.
 * @param {import("./page.js").Page} page
 * @param {() => { input: string, replaces?: number }} request
 */
export function examplePreview(page, request) {
  const element = h("div", { id: "check-example", role: "status" });
  const changes = { require: new Set(), ignore: new Set() };
  let latest = 0;

  const fields = () => ({ require: [...changes.require].join("\n"), ignore: [...changes.ignore].join("\n") });

  /** @param {Piece} piece @param {number} place */
  async function toggle({ text, result }, place) {
    const [undone, done] = result ? [changes.require, changes.ignore] : [changes.ignore, changes.require];
    if (!undone.delete(text)) done.add(text);
    await load();
    /** @type {HTMLElement | null} */ (element.querySelector(`[data-place="${place}"]`))?.focus();
  }

  /** @param {Example} example */
  function show({ output, random, drawing, pins, error, warnings = [] }) {
    const pieces = output.slice(0, MAX_PIECES).map((piece, place) => (piece.result === undefined
      ? piece.text
      : h("button", { type: "button", "data-place": String(place), "aria-pressed": String(piece.result), onclick: () => toggle(piece, place) }, piece.text)));
    const hasText = output.some(({ result }) => result !== undefined);
    const hints = [
      hasText && t("author.results"),
      drawing && t("author.drawing"),
      pins && t("author.pins", { pins: pins.join(", ") }),
      random && t("author.random"),
      !hasText && !drawing && !pins && !error && t("author.silent"),
    ];
    element.replaceChildren(
      ...(hasText ? [h("pre", null, pieces, output.length > MAX_PIECES && "…")] : []),
      ...(drawing ? [drawingOf(drawing, t("author.model_drawing"))] : []),
      h("p", { class: "hint" }, hints.filter(Boolean).join(" ")),
      ...(error ? [t("author.model_fails", { error })] : warnings).map((text) => h("p", { class: "check-error" }, withCode(asSentence(text)))));
  }

  /** Runs the model answer. Returns its output, or undefined if it fails. @returns {Promise<string | undefined>} */
  async function load() {
    const turn = ++latest;
    // Running would save the task, and so show half-written instructions to the class.
    if (!page.fn.name || part("#text").hasAttribute("data-typed")) {
      element.replaceChildren(h("p", { class: "hint" }, t("author.unsaved")));
      return undefined;
    }
    if (!element.querySelector("pre")) element.replaceChildren(h("span", { class: "status busy" }, t("author.running")));
    try {
      await page.prepare();
      const address = `/api/v1/tasks/${encodeURIComponent(page.fn.namespace)}/${encodeURIComponent(page.fn.name)}/example`;
      /** @type {Example} */
      const example = await json(await send("POST", address, { ...request(), ...fields() }));
      // A word that is no longer printed would have no button with which to take its change back.
      const printed = new Set(example.output.map(({ text }) => text));
      const stale = Object.values(changes).flatMap((words) => [...words].filter((word) => !printed.has(word)));
      if (turn === latest && printed.size && stale.length) {
        for (const words of Object.values(changes)) for (const word of stale) words.delete(word);
        return await load();
      }
      if (turn === latest) show(example);
      return example.error ? undefined : example.output.map(({ text }) => text).join("").trimEnd();
    } catch (error) {
      if (turn === latest) element.replaceChildren(h("p", { class: "problem" }, /** @type {Error} */ (error).message));
      return undefined;
    }
  }

  /** Starts again with the changes of a stored check. @param {Record<string, string>} [stored] */
  function reset(stored = {}) {
    latest += 1;
    for (const [name, words] of Object.entries(changes)) {
      words.clear();
      for (const word of stored[name]?.split("\n").filter(Boolean) ?? []) words.add(word);
    }
    element.replaceChildren();
  }

  return { element, fields, load, reset };
}
