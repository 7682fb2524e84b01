// A text editor: CodeMirror in the portal's colours, with a line that can be marked as wrong.

import {
  Decoration, EditorState, EditorView, HighlightStyle, StateEffect, StateField, StreamLanguage, WidgetType, bracketMatching, defaultKeymap,
  highlightActiveLine, highlightSpecialChars, history, historyKeymap, html, indentOnInput, indentUnit, indentWithTab, javascript, json, keymap,
  lineNumbers, python, shell, syntaxHighlighting, tags,
} from "./vendor/codemirror.js";
import { completion } from "./completion/extension.js";
import { h, withCode } from "./dom.js";
import { CURLY, hasTypography, plainForms } from "./quotes.js";

/** Language and indentation by the ending of a file's name. */
const LANGUAGES = new Map(Object.entries({ py: python, js: javascript, json, sh: shell, html })
  .map(([ending, mode]) => [ending, [StreamLanguage.define(mode), indentUnit.of(ending === "py" ? "    " : "  ")]]));

/** The languages in which curly quotes are straightened and names are completed, by file extension. */
const CODE = new Map(Object.entries({ py: "python", js: "javascript", mjs: "javascript", cjs: "javascript", sh: "shell" }));

/** The space that is kept around a marked line when scrolling to it, in pixels. */
const MARGIN = 48;

const colours = HighlightStyle.define([
  { tag: tags.comment, color: "var(--faint)", fontStyle: "italic" },
  { tag: [tags.keyword, tags.tagName], color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.atom], color: "var(--busy)" },
  { tag: [tags.definition(tags.variableName), tags.attributeName], color: "var(--warn)" },
  { tag: tags.invalid, color: "var(--bad)" },
]);

const looks = EditorView.theme({
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { overflow: "auto", fontFamily: "var(--mono)", lineHeight: "1.5" },
  ".cm-content": { caretColor: "var(--ink)" },
  ".cm-gutters": { background: "var(--surface)", color: "var(--faint)", border: "0", paddingLeft: ".3rem" },
  ".cm-activeLine": { background: "var(--raised)" },
  ".cm-line.wrong": { background: "var(--bad-ground)" },
  ".why-wrong": { padding: ".3rem .6rem", background: "var(--bad-ground)", color: "var(--bad)", fontFamily: "system-ui, sans-serif", whiteSpace: "pre-wrap" },
  ".why-wrong code": { padding: ".05em .3em", background: "var(--surface)", borderRadius: ".3em", fontSize: "1em" },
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
    return h("div", { class: "why-wrong" }, withCode(this.words));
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
      ...(words ? [Decoration.widget({ widget: new Why(words), block: true, side: 1 }).range(line.to)] : []),
    ]);
  },
  provide: (marks) => EditorView.decorations.from(marks),
});

/** The columns by which the rest of a wrapped line is indented further than its start, and the most in all. */
const [HANG, MAX_HANG] = [2, 22];

/** Keeps a wrapped line inside its block. Lines with tabs are left alone, because the indent would move their tab stops. */
const hangingIndent = EditorView.decorations.compute(["doc"], ({ doc }) => {
  const marks = [];
  let from = 0;
  for (const line of doc.iterLines()) {
    const columns = Math.min(line.search(/[^ ]|$/) + HANG, MAX_HANG);
    const style = `border-left: ${columns}ch solid transparent; text-indent: -${columns}ch`;
    if (line.trim() && !line.includes("\t")) marks.push(Decoration.line({ attributes: { style } }).range(from));
    from += line.length + 1;
  }
  return Decoration.set(marks);
});

const addStraightened = StateEffect.define();

/** The original characters of the quotes that were straightened, by position. They show which strings a curly quote can close. */
const straightened = StateField.define({
  create: () => new Map(),
  update(quotes, { changes, effects }) {
    const moved = [...quotes].map(([at, original]) => [changes.mapPos(at, 1), changes.mapPos(at + 1, -1), original]);
    const kept = moved.filter(([from, to]) => to === from + 1).map(([at, , original]) => [at, original]);
    return new Map([...kept, ...effects.filter((effect) => effect.is(addStraightened)).flatMap((effect) => effect.value)]);
  },
});

/** Straightens curly quotes on the lines in which the user types or pastes, and replaces the dashes and spaces that they insert. */
const straightQuotes = (language) => [straightened, EditorState.transactionFilter.of((edit) => {
  if (!edit.isUserEvent("input")) return edit;
  const { newDoc: doc } = edit;
  const inserted = [];
  edit.changes.iterChangedRanges((_from, _to, from, to) => inserted.push([from, to]));
  const lines = inserted.map(([from, to]) => [doc.lineAt(from).from, doc.lineAt(to).to]);
  if (!lines.some(([from, to]) => hasTypography(doc.sliceString(from, to)))) return edit;
  const text = doc.toString();
  const cursor = edit.isUserEvent("input.type") ? edit.newSelection.main.head : -1;
  // While a quote is being typed, the strings after it look like code. Their dashes must stay.
  const isEdited = ([at]) => (CURLY.test(text[at]) ? lines : inserted).some(([from, to]) => from <= at && at < to);
  const found = [...plainForms(text, language, edit.state.field(straightened), cursor)].filter(isEdited);
  if (!found.length) return edit;
  const changes = found.map(([at, insert]) => ({ from: at, to: at + 1, insert }));
  const quotes = found.filter(([at]) => CURLY.test(text[at]));
  return [edit, { changes, effects: addStraightened.of(quotes.map(([at]) => [at, text[at]])), sequential: true }];
})];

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
      const label = EditorView.contentAttributes.of({ "aria-label": name, "aria-describedby": describedBy, tabindex: "0" });
      const ending = name.split(".").pop();
      const language = CODE.get(ending);
      const aids = language ? [straightQuotes(language), hangingIndent, locked ? [] : completion(language)] : [];
      return EditorState.create({ doc: content, extensions: [common, label, LANGUAGES.get(ending) ?? [], aids] });
    },
    show: (text) => view.setState(text),
    /** The text that is shown, as it is now. */
    shown: () => view.state,
    focus: () => view.focus(),
    /** Marks the line with this number, and says why below it. With `focus`, the cursor moves there too. */
    mark(number, words, { focus = false } = {}) {
      const line = view.state.doc.line(Math.max(1, Math.min(number, view.state.doc.lines)));
      const yMargin = Math.min(MARGIN, view.scrollDOM.clientHeight / 4);
      const effects = [setWrong.of({ line, words }), EditorView.scrollIntoView(line.from, { yMargin })];
      view.dispatch({ effects, selection: focus ? { anchor: line.to } : undefined });
      if (focus) view.focus();
    },
    /** Inserts a paragraph after the cursor's line, or at the end if the cursor has not been placed. */
    addParagraph(words) {
      const { doc, selection: { main: { head } } } = view.state;
      const line = doc.lineAt(head || doc.length);
      const insert = `${line.length ? "\n" : ""}\n${words}\n`;
      view.dispatch({ changes: { from: line.to, insert }, selection: { anchor: line.to + insert.length }, scrollIntoView: true });
    },
    unmark: () => view.dispatch({ effects: setWrong.of(null) }),
  };
}
