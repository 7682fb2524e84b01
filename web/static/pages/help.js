// The help. The server renders the guides, and this module adds the search and the glossary.

import "../help/search.js";
import { $, h } from "../dom.js";
import { TERMS } from "../help/terms.js";
import { t } from "../texts.js";

// The frame's scripts need a session, but the help does not.
if (document.querySelector("header .user")) import("../shell.js");

const glossary = $("glossary");
if (glossary) {
  const sorted = [...TERMS].sort((one, other) => one.name.localeCompare(other.name));
  glossary.append(...sorted.map(({ id, name, meaning, guide }) => h("div", { id: `term-${id}` },
    h("dt", null, name),
    h("dd", null, meaning, " ", h("a", { href: guide }, t("help.learn_more"))))));
  $(location.hash.slice(1))?.scrollIntoView();
}
