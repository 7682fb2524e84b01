// "Replace this Pi". Without a Pi in its address, the page asks which one to replace.

import "../shell.js";
import { may } from "../api.js";
import { byId, draw } from "../apps/view.js";
import { h } from "../dom.js";
import { pageOfReplacement } from "../format.js";
import { on } from "../live.js";
import { guide } from "../replace/steps.js";
import { showUnfinished } from "../replace/unfinished.js";
import { t } from "../texts.js";

function offerPis() {
  byId("choice").hidden = false;
  showUnfinished();
  on("nodes", (/** @type {{ name: string, phase: string }[]} */ nodes) => {
    draw(byId("pis"), nodes.map(({ name, phase }) => ({ name, phase })), ({ name, phase }) => h("li", null,
      h("a", { class: "button", href: pageOfReplacement(name) }, name),
      phase === "down" && h("span", { class: "status bad" }, t("pi.down"))));
  });
}

if (may("change_nodes")) {
  const name = new URLSearchParams(location.search).get("node");
  if (name) guide(name);
  else offerPis();
}
