// Chooses what Run does in the editor: a script opens the console, and a handler is called over HTTP. The code suggests which
// one it is, and the user can overrule that.

import { $, set } from "../dom.js";

const PYTHON_TEXT = /#.*|("""|''')[^]*?\1|(["'])(?:\\.|(?!\2)[^\\\n])*\2/g;
const JAVASCRIPT_TEXT = /\/\/.*|\/\*[^]*?\*\/|`(?:\\[^]|[^`\\])*`|(["'])(?:\\.|(?!\1)[^\\\n])*\1/g;
const DEFINITION = /^(async +)?def +handle *\(/m;
const TAKES_REQUEST = /\bdef +handle *\([^)]*\b_*(body|context|ctx|data|event|payload|req|request)\b/;
const IMPORT = /^from +\S+ +import\b(.*| *\([^)]*)\bhandle\b(?! +as\b)/m;
const EXPORTS = [
  /\bmodule\s*\.\s*exports\s*=(?![=>]|\s*\{)/,
  /\bexports\s*\.\s*(handler?|default)\s*=/,
  /\bexports\s*=\s*\{[^]*\bhandler?\b/,
  /\bexport\s+(default|(async\s+)?(function|const|let|var)\s+handler?)\b/,
  /\bexport\s*\{[^}]*\b(handler?|default)\b/,
];

/** @param {Record<string, string>} files */
export function hasHandler(files) {
  if (!("handler.py" in files)) {
    const code = files["handler.js"]?.replace(JAVASCRIPT_TEXT, "") ?? "";
    return EXPORTS.some((pattern) => pattern.test(code));
  }
  const code = files["handler.py"].replace(PYTHON_TEXT, "");
  // A game may pass its commands to an ordinary function called `handle`. A real handler may also call itself, as a test.
  const callsIt = /(^|[^.\w])handle\(/.test(code.replace(DEFINITION, "").split(/^if +__name__/m)[0]);
  const asksUser = /\binput\(/.test(code) && /\bhandle\(/.test(code.replace(DEFINITION, ""));
  if (DEFINITION.test(code)) return !asksUser && (!callsIt || TAKES_REQUEST.test(code));
  // A script may have an ordinary variable called `handle`, but then it also reads it.
  const isAssigned = /^handle *=(?! *(input|open)\b) *[a-z_]/im.test(code) && code.match(/\bhandle\b(?!\()/g)?.length === 1;
  const isInModule = /^from +\S+ +import +\*/m.test(code) && Object.values(files).some((text) => DEFINITION.test(text));
  return IMPORT.test(code) || isAssigned || isInModule;
}

/** Runs the "Call over HTTP" checkbox. Until `follow` is called, it is hidden and selected. */
export function runMode() {
  const box = /** @type {HTMLInputElement} */ ($("over-http"));
  const show = () => set($("invoke"), "data-console", !box.checked);
  box.addEventListener("change", show);
  return {
    isConsole: () => !box.checked,
    /** Keeps the user's choice until the code changes its kind. @param {Record<string, string>} files */
    follow(files) {
      const kind = hasHandler(files) ? "handler" : "script";
      if ($("invoke")?.dataset.kind !== kind) box.checked = kind === "handler";
      set($("invoke"), "data-kind", kind);
      show();
    },
  };
}
