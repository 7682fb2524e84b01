// Shows suggestions in CodeMirror. None is selected until the user chooses one, so Enter still starts a new line.

import {
  EditorState, EditorView, Prec, acceptCompletion, autocompletion, closeCompletion, completionStatus, keymap, moveCompletionSelection,
  selectedCompletion, syntaxTree, tooltips,
} from "../vendor/codemirror.js";
import { $, h } from "../dom.js";
import { t } from "../texts.js";
import { javascript } from "./javascript.js";
import { python } from "./python.js";
import { suggest } from "./suggest.js";

/** @typedef {import("./scope.js").Language} Language */
/** @typedef {any} View The bundle has no type declarations. */

/** @type {Record<string, Language>} */
const LANGUAGES = { python, javascript };

const LIST = ".cm-tooltip.cm-tooltip-autocomplete";

const theme = EditorView.theme({
  [LIST]: { overflow: "hidden", background: "var(--surface)", border: "1px solid var(--edge)", borderRadius: ".45rem", boxShadow: "var(--lifted)" },
  [`${LIST} > ul`]: { maxWidth: "min(28rem, 94vw)", maxHeight: "20rem", fontFamily: "var(--mono)", whiteSpace: "normal" },
  [`${LIST} > ul > li`]: { padding: ".3rem .7rem", fontSize: ".92rem", lineHeight: "1.3" },
  [`${LIST} > ul > li:hover`]: { background: "var(--raised)" },
  [`${LIST} > ul > li[aria-selected]`]: { color: "var(--ink)", background: "var(--busy-ground)", boxShadow: "inset 3px 0 var(--busy)" },
  ".cm-completionLabel": { fontWeight: "600" },
  ".cm-completionDetail": { margin: "0", color: "var(--faint)", fontStyle: "normal" },
  ".completion-about": { color: "var(--faint)", font: ".82rem/1.3 system-ui, sans-serif" },
});

/**
 * Returns a suggestion in CodeMirror's form. Accepting it also adds any import that it needs.
 * @param {Language} language
 * @param {import("./suggest.js").Suggestion} suggestion
 */
function optionOf(language, { name, entry, needs }) {
  /** @type {(view: View, option: unknown, from: number, to: number) => void} */
  const apply = (view, _option, from, to) => {
    const imports = needs ? [language.importOf(needs, view.state.doc.toString())] : [];
    const changes = view.state.changes([...imports, { from, to, insert: name }]);
    view.dispatch({ changes, selection: { anchor: changes.mapPos(to, 1) }, scrollIntoView: true, userEvent: "input.complete" });
    closeCompletion(view);
  };
  return { label: name, detail: entry.parameters, about: entry.about, apply };
}

/** Accepts the selected suggestion, or else the first. @param {View} view */
function acceptAny(view) {
  if (completionStatus(view.state) !== "active") return false;
  if (!selectedCompletion(view.state)) moveCompletionSelection(true)(view);
  return acceptCompletion(view);
}

/** Closes the list without consuming the key, so that Escape and then Tab always leaves the editor. @param {View} view */
function dismiss(view) {
  closeCompletion(view);
  return false;
}

/** A list that scrolls must be focusable. */
const focusableList = EditorView.updateListener.of(() => document.querySelector(`${LIST} > ul`)?.setAttribute("tabindex", "0"));

/**
 * Returns the editor's extensions for completion in a language, if there are any.
 * @param {string} name
 */
export function completion(name) {
  const language = LANGUAGES[name];
  if (!language) return [];

  /** @param {{ state: any, pos: number, explicit: boolean }} context */
  function source({ state, pos, explicit }) {
    const isText = /string|comment/i.test(syntaxTree(state).resolveInner(pos, -1).name);
    const { start, suggestions } = suggest(language, { code: state.doc.toString(), cursor: pos, isText, isRequested: explicit });
    return suggestions.length ? { from: start, filter: false, options: suggestions.map((one) => optionOf(language, one)) } : null;
  }

  // The descriptions are part of the list, because a touch screen cannot select a suggestion without accepting it.
  const description = { position: 90, render: (/** @type {{ about: string }} */ { about }) => h("div", { class: "completion-about" }, about) };
  return [
    Prec.highest(keymap.of([{ key: "Tab", run: acceptAny }, { key: "Escape", run: dismiss }])),
    autocompletion({ override: [source], selectOnOpen: false, interactionDelay: 0, icons: false, addToOptions: [description] }),
    tooltips({ parent: $("code"), tooltipSpace: () => document.body.getBoundingClientRect() }),
    EditorState.phrases.of({ Completions: t("code.suggestions") }),
    focusableList,
    theme,
  ];
}
