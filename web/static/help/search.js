// Searches the guides and the glossary as the user types. The index is loaded for the first search.

import { $, h, say } from "../dom.js";
import { search } from "../search.js";
import { t } from "../texts.js";
import { patterns, rank, snippet } from "./matching.js";
import { TERMS } from "./terms.js";

/** @typedef {import("./matching.js").Section} Section */

const MAX_RESULTS = 30;

const field = /** @type {HTMLInputElement} */ ($("search"));

/** @type {Promise<Section[] | null> | null} */
let index = null;

/** Returns the glossary and the sections that `build/help.rs` lists. */
async function loadIndex() {
  const response = await fetch(new URL("search-index.txt", import.meta.url));
  if (!response.ok) throw new Error(response.statusText);
  const sections = (await response.text()).split("\n").filter(Boolean).map((line) => {
    const [address, title, heading, text, language] = line.split("\t");
    return { address, title, heading, text, lang: language };
  });
  const { lang } = document.documentElement;
  const terms = TERMS.map(({ id, name, meaning }) => ({ address: `/ui/help/glossary#term-${id}`, title: t("help.glossary"), heading: name, text: meaning, lang }));
  const guideOf = (/** @type {Section} */ { address }) => address.split("#")[0];
  const translated = new Set(sections.filter((section) => section.lang === lang).map(guideOf));
  return [...terms, ...sections.filter((section) => section.lang === (translated.has(guideOf(section)) ? lang : "en"))];
}

/**
 * @param {Section} section
 * @param {RegExp[]} words
 */
const result = ({ address, title, heading, text, lang }, words) => h("li", { lang },
  h("a", { href: address }, heading ? `${title} › ${heading}` : title),
  h("p", null, snippet(text, words).map((piece, at) => (at % 2 ? h("mark", null, piece) : piece))));

/**
 * Shows `results` in place of the article, or the article if there is no `status`.
 * @param {string} status
 * @param {HTMLElement[]} results
 */
function show(status, results = []) {
  say($("result-count"), status);
  $("results")?.replaceChildren(...results);
  $("found")?.toggleAttribute("hidden", !status);
  $("article")?.toggleAttribute("hidden", Boolean(status));
  if (status) scrollTo(0, 0);
}

async function update() {
  const query = field.value;
  if (!query.trim()) return show("");
  if (!index) show(t("help.searching"));
  index ??= loadIndex().catch(() => (index = null));
  const sections = await index;
  if (query !== field.value) return;
  if (!sections) return show(t("help.search_failed"));
  const words = patterns(query);
  const found = words.length ? rank(sections, words) : [];
  if (!found.length) return show(t("help.no_results"));
  const count = found.length;
  const status = count > MAX_RESULTS ? t("help.best_results", { shown: MAX_RESULTS, count }) : t("help.results", { count });
  show(status, found.slice(0, MAX_RESULTS).map((section) => result(section, words)));
}

search(update);
field.form?.addEventListener("submit", (event) => {
  event.preventDefault();
  update();
});
// A link to a heading of this guide does not load a new page, so the results must make way for it.
$("guides")?.addEventListener("click", ({ target }) => {
  if (!(target instanceof HTMLAnchorElement && target.hash)) return;
  field.value = "";
  field.dispatchEvent(new Event("input"));
});
update();
