// The files of a function: one is shown in the editor, the others stand above it by their names.

import { h, say, set } from "./dom.js";
import { editor } from "./editor.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

/** The file that is called: it keeps its name, and comes first. */
const isHandler = (name) => /^handler\.\w+$/.test(name);

/**
 * `names` gets a button for each file, `tools` those that change the list, `place` the editor. The other arguments are as for
 * `editor`. Answers `{ open(files), read(), write(name, content), mark(place, words, options), unmark() }`; files are texts by name.
 */
export function files({ names, tools, place }, { locked, changed, chosen, ...keys }) {
  const text = editor(place, { locked, changed, ...keys });
  const texts = new Map();
  let shown = null;
  let reserved = [];

  const all = () => [...texts.keys()].sort((one, other) => isHandler(other) - isHandler(one) || (one < other ? -1 : 1));

  function showNames() {
    names.replaceChildren(...all().map((each) => h("button", { type: "button", "data-file": each, "aria-pressed": String(each === shown), onclick: () => choose(each) }, each)));
  }

  function choose(name) {
    if (texts.has(shown)) {
      text.unmark();
      texts.set(shown, text.shown());
    }
    shown = name;
    text.show(texts.get(name));
    showNames();
    for (const button of [rename, remove]) button.hidden = isHandler(name);
    chosen?.(name);
  }

  // One field for the names of new files and of those that get another one.
  let renamed = null;
  const input = h("input", {
    required: true, maxlength: 100, autocomplete: "off", autocapitalize: "none", spellcheck: "false",
    pattern: "[A-Za-z0-9_\\-][A-Za-z0-9_.\\-]*(/[A-Za-z0-9_\\-][A-Za-z0-9_.\\-]*)*", title: t("code.file_pattern"),
  });
  const problem = h("span", { class: "problem", role: "alert" });
  const naming = h("form", { class: "line", hidden: true }, h("label", { class: "field" }, t("code.file_name"), input), h("button", { class: "primary" }, t("code.ok")),
    h("button", { type: "button", onclick: () => { naming.hidden = true; } }, t("function.cancel")), problem);

  function ask(about) {
    renamed = about;
    input.value = about ?? "";
    say(problem, "");
    naming.hidden = false;
    input.focus();
  }

  naming.addEventListener("submit", (event) => {
    event.preventDefault();
    const name = input.value;
    if (name !== renamed && (texts.has(name) || reserved.includes(name))) {
      say(problem, t("code.file_exists", { name }));
      return;
    }
    const content = renamed ? text.shown().doc.toString() : "";
    texts.delete(renamed);
    texts.set(name, text.text(name, content));
    naming.hidden = true;
    choose(name);
    text.focus();
    changed();
  });

  const add = h("button", { type: "button", class: "quiet", onclick: () => ask(null) }, t("code.add_file"));
  const rename = h("button", { type: "button", class: "quiet", onclick: () => ask(shown) }, t("code.rename"));
  const remove = h("button", { type: "button", class: "quiet" }, t("code.remove"));
  sure(remove, t("code.remove_sure"), () => {
    texts.delete(shown);
    choose(all()[0]);
    changed();
  });
  tools.append(add, rename, remove, naming);
  set(tools, "hidden", locked);

  return {
    open(contents) {
      const before = shown;
      shown = null;
      texts.clear();
      for (const [name, content] of Object.entries(contents)) texts.set(name, text.text(name, content));
      choose(texts.has(before) ? before : all()[0]);
    },
    read() {
      texts.set(shown, text.shown());
      return Object.fromEntries([...texts.keys()].sort().map((name) => [name, texts.get(name).doc.toString()]));
    },
    /** Replaces or adds a file, or removes it if there is no content. */
    write(name, content) {
      if (content === undefined) texts.delete(name);
      else texts.set(name, text.text(name, content));
      if (name === shown) {
        shown = null;
        choose(texts.has(name) ? name : all()[0]);
      } else {
        showNames();
      }
      changed();
    },
    /** Shows a file, which is created if necessary, and inserts a paragraph. */
    addParagraph(name, words) {
      if (!texts.has(name)) texts.set(name, text.text(name, ""));
      choose(name);
      text.addParagraph(words);
    },
    /** Prevents text files from taking the names of these data files. */
    reserve(taken) {
      reserved = taken;
    },
    naming,
    /** Shows a file, if it exists. */
    show: (name) => texts.has(name) && choose(name),
    mark({ file, line }, words, options) {
      if (!texts.has(file)) return;
      if (file !== shown) choose(file);
      text.mark(line, words, options);
    },
    unmark: text.unmark,
  };
}
