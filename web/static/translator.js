// Translates the sentences of the API, which speaks English to everybody. The build makes the modules in `api/` that use this.
//
// A pattern is one sentence, or a part of one; a placeholder such as `{_reason}` holds another. Where several ways to read a sentence
// fit, the one that knows most of its letters counts.

import { PLACEHOLDER, t } from "./texts.js";

/** Longer texts are nobody's sentences, and slow to match. */
const LONGEST = 1000;
const REMEMBERED = 2000;
/** A reading that knows fewer letters is chance, if it takes other words for a name: "{count} functions" fits many a sentence. */
const CERTAIN = 20;
const WORDS = /\b[a-z]+ [a-z]+\b/;
/** Between lines, sentences, and the entries of "pi-1: reason; pi-2: reason". */
const SEAM = /\n+|[.!?] +|; (?=[\w.-]+: )/g;
/** A full stop that may be part of a name, as in "Zoë B." or "7. Klasse". */
const SHORTENED = /(^|\s)(\d+|\S{1,2})\. $/;

const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

function pattern([english, text]) {
  const pieces = english.replace(/\.$/, "").toLowerCase().split(PLACEHOLDER);
  const fixed = pieces.filter((_, at) => at % 2 === 0);
  let shape;
  return {
    text: text.replace(/\.$/, ""),
    names: pieces.filter((_, at) => at % 2),
    letters: fixed.join("").length,
    /** The values of its placeholders in `said`, if it fits. Most patterns are never compiled. */
    values(said, lower) {
      if (!fixed.every((piece) => lower.includes(piece))) return undefined;
      shape ??= new RegExp(`^${fixed.map((piece) => piece.replace(/[^\w\s]/g, "\\$&")).join("(.+?)")}$`, "i");
      return shape.exec(said)?.slice(1);
    },
  };
}

/** The sentences of a text, each with what parts it from the next. */
function sentences(text) {
  const ends = [...text.matchAll(SEAM)].map((seam) => seam.index + seam[0].length);
  return [0, ...ends].map((start, at) => text.slice(start, ends[at])).filter(Boolean);
}

/** A function that translates by pairs of an English pattern and its translation. What it does not know stays English. */
export function translator(pairs) {
  if (!pairs.length) return (said) => said;
  const patterns = pairs.map(pattern);
  const known = new Map();

  /** All ways to read `said`: `{ text, letters }`, with the number of letters that were known. */
  function* readings(said) {
    const lower = said.toLowerCase();
    for (const one of patterns) {
      const values = one.values(said, lower);
      if (!values) continue;
      const inner = values.map((text, at) => (one.names[at].startsWith("_") ? best(text) : { text, letters: 0 }));
      const letters = inner.reduce((sum, part) => sum + part.letters, one.letters);
      if (letters < CERTAIN && inner.some((part) => !part.letters && WORDS.test(part.text))) continue;
      const text = t(one.text, Object.fromEntries(one.names.map((name, at) => [name, inner[at].text])));
      // A name keeps its letters.
      yield { text: /^[A-Z]/.test(said) && !one.text.startsWith("{") ? capital(text) : text, letters };
    }
    const comma = ["; ", ", "].find((one) => said.includes(one));
    if (!comma) return;
    const listed = said.split(comma).map(best);
    yield { text: listed.map(({ text }) => text).join(comma), letters: listed.reduce((sum, part) => sum + part.letters, 0) };
  }

  function best(said) {
    if (!known.has(said)) {
      const all = said.length > LONGEST ? [] : [...readings(said)];
      known.set(said, all.reduce((one, other) => (other.letters > one.letters ? other : one), { text: said, letters: 0 }));
    }
    return known.get(said);
  }

  function sentence(said) {
    const [end] = /[.;]?\s*$/.exec(said);
    const { text, letters } = best(said.slice(0, said.length - end.length));
    return { text: text + end, letters };
  }

  return (said) => {
    if (!said) return said;
    if (known.size > REMEMBERED) known.clear();
    const all = [];
    for (const next of sentences(said)) {
      const goesOn = SHORTENED.test(all.at(-1) ?? "") && !sentence(next).letters;
      all.push(goesOn ? all.pop() + next : next);
    }
    return all.map((one) => sentence(one).text).join("");
  };
}
