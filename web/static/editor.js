// A text editor: CodeMirror in the portal's colours, with a line that can be marked as wrong.

import {
  Decoration, EditorState, EditorView, HighlightStyle, StateEffect, StateField, StreamLanguage, WidgetType, bracketMatching, defaultKeymap,
  highlightActiveLine, highlightSpecialChars, history, historyKeymap, html, indentOnInput, indentUnit, indentWithTab, javascript, json, keymap,
  lineNumbers, python, shell, syntaxHighlighting, tags,
} from "./vendor/codemirror.js";
import { h } from "./dom.js";

/** Language and indentation by the ending of a file's name. */
const LANGUAGES = new Map(Object.entries({ py: python, js: javascript, json, sh: shell, html })
  .map(([ending, mode]) => [ending, [StreamLanguage.define(mode), indentUnit.of(ending === "py" ? "    " : "  ")]]));

/** Pixels that the bars at the screen's edges take, in which a marked line would not be seen. */
const ABOVE = 190;

const colours = HighlightStyle.define([
  { tag: tags.comment, color: "var(--faint)", fontStyle: "italic" },
  { tag: [tags.keyword, tags.tagName], color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.atom], color: "var(--busy)" },
  { tag: [tags.definition(tags.variableName), tags.attributeName], color: "var(--warn)" },
  { tag: tags.invalid, color: "var(--bad)" },
]);

const looks = EditorView.theme({
  "&": { border: "1px solid var(--line)", borderRadius: ".6rem", background: "var(--ground)" },
  "&.cm-focused": { outline: "3px solid var(--accent)", outlineOffset: "2px" },
  ".cm-scroller": { overflow: "auto", fontFamily: "var(--mono)", lineHeight: "1.5", borderRadius: "inherit" },
  ".cm-content": { minHeight: "14rem", caretColor: "var(--ink)" },
  ".cm-gutters": { background: "var(--raised)", color: "var(--faint)", borderColor: "var(--line)" },
  ".cm-activeLine": { background: "var(--raised)" },
  ".cm-line.wrong": { background: "var(--bad-ground)" },
  ".why-wrong": { padding: ".3rem .6rem", background: "var(--bad-ground)", color: "var(--bad)", fontFamily: "system-ui, sans-serif", whiteSpace: "pre-wrap" },
});

class Why extends WidgetType {
  constructor(words) {
    super();
    this.words = words;
  }

  eq(other) {
    return other.words === this.words;
  }

  toDOM() {
    return h("div", { class: "why-wrong" }, this.words);
  }
}

const setWrong = StateEffect.define();

/** The line that is marked as wrong, with the reason below it. */
const wrong = StateField.define({
  create: () => Decoration.none,
  update(marks, { changes, effects }) {
    const asked = effects.find((effect) => effect.is(setWrong));
    if (!asked) return marks.map(changes);
    if (!asked.value) return Decoration.none;
    const { line, words } = asked.value;
    return Decoration.set([
      Decoration.line({ class: "wrong" }).range(line.from),
      Decoration.widget({ widget: new Why(words), block: true, side: 1 }).range(line.to),
    ]);
  },
  provide: (marks) => EditorView.decorations.from(marks),
});

/**
 * An editor below `place`. Calls `changed()` after each change, `run()` at Ctrl+Enter, `save()` at Ctrl+S. A *text* is what it
 * shows: a value, with its own history for undo.
 */
export function editor(place, { describedBy, locked, changed, run, save }) {
  const key = (name, act) => ({ key: name, preventDefault: true, run: () => { act(); return true; } });
  // The page's policy permits only styles with its number.
  const permitted = EditorView.cspNonce.of(document.querySelector("script[nonce]").nonce);
  const common = [
    permitted,
    lineNumbers(), highlightSpecialChars(), highlightActiveLine(), history(), indentOnInput(), bracketMatching(), syntaxHighlighting(colours), looks, wrong,
    EditorView.lineWrapping, EditorState.readOnly.of(locked),
    EditorView.updateListener.of((update) => { if (update.docChanged) changed(); }),
    keymap.of([key("Ctrl-Enter", run), key("Meta-Enter", run), key("Mod-s", save), ...defaultKeymap, ...historyKeymap, indentWithTab]),
  ];
  const view = new EditorView({ parent: place, extensions: permitted });

  return {
    /** The text `content` of the file `name`. */
    text(name, content) {
      const label = EditorView.contentAttributes.of({ "aria-label": name, "aria-describedby": describedBy });
      return EditorState.create({ doc: content, extensions: [common, label, LANGUAGES.get(name.split(".").pop()) ?? []] });
    },
    show: (text) => view.setState(text),
    /** The text that is shown, as it is now. */
    shown: () => view.state,
    focus: () => view.focus(),
    /** Marks the line with this number, and says why below it. */
    mark(number, words) {
      const line = view.state.doc.line(Math.max(1, Math.min(number, view.state.doc.lines)));
      view.dispatch({ effects: [setWrong.of({ line, words }), EditorView.scrollIntoView(line.from, { yMargin: ABOVE })] });
    },
    unmark: () => view.dispatch({ effects: setWrong.of(null) }),
  };
}
