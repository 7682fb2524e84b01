// Finds the curly quotes, dashes and spaces that stand for plain ones in code. Tablet keyboards and word processors produce them.
//
// Inside a string, a comment or a regular expression they are text, and are left alone.

/** @typedef {"python" | "javascript" | "shell"} Language */

/** Curly quotes that can open and close the same string, and their straight form. */
const FAMILIES = [{ curly: "“”„‟", straight: '"' }, { curly: "‘’‚‛", straight: "'" }, { curly: "«»", straight: '"' }];

export const CURLY = /[“”„‟‘’‚‛«»]/;

/** Dashes, the ellipsis, unusual spaces and invisible characters, with their plain forms. @type {[RegExp, string][]} */
const LOOKALIKES = [
  [/[\u2010-\u2015\u2212]/, "-"],
  [/…/, "..."],
  [/[\u00a0\u2000-\u200a\u202f\u205f\u3000]/, " "],
  [/[\u00ad\u200b\u200e\u200f\u2060\ufeff]/, ""],
];

/** @param {string} text */
export const hasTypography = (text) => CURLY.test(text) || LOOKALIKES.some(([pattern]) => pattern.test(text));

const LETTER = /[\p{L}\p{N}]/u;

/** What follows the end of a string in code, but rarely follows a quotation mark in a sentence. */
const AFTER_STRING = /^(\s*$|\s*[)\]};+]|[,:]\s*$)/;

/** Text that is neither code nor a quoted string: comments, regular expressions, here-documents and escaped characters. */
const SKIPPED = {
  python: /#.*/y,
  javascript: /\/\/.*|\/\*[^]*?(?:\*\/|$)|\/(?:\\.|\[(?:\\.|[^\]\\\n])*\]?|[^/\\\n])*\/?/y,
  shell: /#.*|\\[^]|<<-?[ \t]*["']?([A-Za-z_]\w*)["']?.*(?=\n)[^]*?(?:\n\t*\1(?=\n|$)|$)/y,
};

/**
 * Whether the character at `at` is a division sign, or a `#` inside a word of the shell, and therefore starts nothing to skip.
 * @param {string} text
 * @param {Language} language
 * @param {number} at
 */
function isOrdinary(text, language, at) {
  if (language === "shell") return text[at] === "#" && /[^\s;]/.test(text.charAt(at - 1));
  const isSlash = text[at] === "/" && !/[/*]/.test(text.charAt(at + 1));
  return isSlash && !/(^|[(,=:[!&|?{};>]|\breturn)$/.test(text.slice(0, at).trimEnd().slice(-" return".length));
}

/** @param {string} character */
const familyOf = (character) => (CURLY.test(character) ? FAMILIES.find(({ curly }) => curly.includes(character)) : undefined);

/** @param {string} character */
const straightOf = (character) => familyOf(character)?.straight ?? character;

/**
 * Returns the plain form of the character at `at`, which is outside strings and comments, if it needs one.
 * @param {string} text
 * @param {Language} language
 * @param {number} at
 */
function plainLookalike(text, language, at) {
  const plain = LOOKALIKES.find(([pattern]) => pattern.test(text.charAt(at)))?.[1];
  if (!plain?.trim() || language === "python") return plain;
  const [before, next] = [text.slice(text.lastIndexOf("\n", at) + 1, at), text.charAt(at + 1)];
  // Keyboards turn two hyphens into an em dash, as in `i--` and `--help`.
  const hyphens = text[at] === "—" ? "--" : plain;
  if (language === "javascript") return /^[,;)\]\n]?$/.test(next) ? hyphens : plain;
  // The shell's text needs no quotes, so only arithmetic and options count as code.
  if (before.lastIndexOf("((") > before.lastIndexOf("))")) return plain;
  return plain === "-" && /\s$/.test(before) && LETTER.test(next) ? hyphens : undefined;
}

/**
 * Returns the positions of the curly quotes that delimit strings and of the lookalikes in code, each with its replacement.
 * @param {string} text
 * @param {Language} language
 * @param {Map<number, string>} [earlier] The original characters of quotes that were straightened before, by position.
 * @param {number} [cursor] The position of the cursor while the user is typing.
 * @returns {Map<number, string>}
 */
export function plainForms(text, language, earlier = new Map(), cursor = -1) {
  /** @type {Map<number, string>} */
  const found = new Map();
  const isShell = language === "shell";
  let at = 0;

  /** @param {number} count The number of quotes to move past. */
  function takeQuotes(count) {
    for (const end = at + count; at < end; at += 1) {
      if (familyOf(text.charAt(at))) found.set(at, straightOf(text.charAt(at)));
    }
  }

  const isApostrophe = () => text[at] === "’" && LETTER.test(text.charAt(at - 1)) && LETTER.test(text.charAt(at + 1));
  const restOfLine = () => text.slice(at + 1, (text.indexOf("\n", at) + 1 || text.length + 1) - 1);

  /**
   * Whether three straight or three curly quotes follow. A mixture, as in `"”"`, is a string that contains a quote.
   * @param {string} quote
   */
  function isTriple(quote) {
    const three = [...text.slice(at, at + 3)];
    const isCurly = three.length === 3 && three.every((character) => familyOf(character)?.straight === quote);
    return language === "python" && (isCurly || text.startsWith(quote.repeat(3), at));
  }

  /** @param {string} quote */
  function isClosedLater(quote) {
    const rest = restOfLine().replace(/\\./g, "");
    return [rest, rest.replace(/\s(#|\/\/).*/g, "")].some((part) => part.split(quote).length % 2 === 0);
  }

  /**
   * Whether the curly quote at the current position ends the string that opens at `start`.
   * @param {number} start
   */
  function closes(start) {
    const [opener, character] = [text.charAt(start), text.charAt(at)];
    const family = familyOf(character);
    if (!family || family.straight !== straightOf(opener) || isApostrophe()) return false;
    if (familyOf(opener)) return familyOf(opener) === family;
    if (isClosedLater(opener)) return false;
    if (familyOf(earlier.get(start) ?? "") === family) return true;
    // The string opens with a straight quote and has no end yet, so the user may still be typing a quotation inside it.
    // In the shell, it may also end on a later line.
    if (isShell && text.includes(opener, at)) return false;
    const isPaired = [...text.slice(start, at)].some((other) => family.curly.includes(other) && other !== "’");
    const isUndecided = cursor === at + 1 && (character !== "”" || !restOfLine());
    return !isPaired && !isUndecided && AFTER_STRING.test(restOfLine());
  }

  function scanString() {
    const start = at;
    const quote = straightOf(text.charAt(at));
    // While three curly quotes are being typed, the first two have already been straightened.
    const isTyped = language === "python" && text.startsWith(quote + quote, at) && straightOf(text.charAt(at + 2)) === quote;
    const length = isTriple(quote) || isTyped ? 3 : 1;
    const isMultiline = length === 3 || quote === "`" || (isShell && quote === text[start]);
    const isFormatted = language === "python" && /(^|\W)(fr?|rf)$/i.test(text.slice(Math.max(0, at - 3), at));
    const field = isFormatted ? "{" : quote === "`" ? "${" : null;
    takeQuotes(length);
    while (at < text.length && (isMultiline || text[at] !== "\n")) {
      if ((text[at] === "\\" && !(isShell && quote === "'")) || (isFormatted && text.startsWith("{{", at))) {
        at += 2;
      } else if (length === 3 ? isTriple(quote) : text[at] === quote || closes(start)) {
        takeQuotes(length);
        return;
      } else if (field && text.startsWith(field, at)) {
        at += field.length;
        scanCode(true);
      } else {
        at += 1;
      }
    }
  }

  /** @param {boolean} isField Whether the code is a field in an f-string or a template literal, which ends at `}`. */
  function scanCode(isField) {
    const skipped = SKIPPED[language];
    let depth = 0;
    let brackets = 0;
    let isFormat = false;
    while (at < text.length) {
      const character = text.charAt(at);
      if (isField && ((character === "}" && depth === 0) || (character === "\n" && language === "python"))) return;
      // The shell accepts any character in a word, as in `echo it’s`.
      const isWord = isShell && (isApostrophe() || "«»".includes(character));
      skipped.lastIndex = at;
      if (!(isField && language === "python") && !isOrdinary(text, language, at) && skipped.test(text)) {
        at = skipped.lastIndex;
      } else if (!isWord && (`"'`.includes(straightOf(character)) || (character === "`" && language === "javascript"))) {
        scanString();
      } else {
        // The format of a field is text, as in `{title:–^20}`.
        isFormat ||= isField && language === "python" && character === ":" && depth + brackets === 0;
        const plain = isFormat ? undefined : plainLookalike(text, language, at);
        if (plain !== undefined) found.set(at, plain);
        depth += Number(character === "{") - Number(character === "}");
        brackets += Number("[(".includes(character)) - Number("])".includes(character));
        at += 1;
      }
    }
  }

  scanCode(false);
  return found;
}
