// Links to the replacements that an admin has started but not finished.

import { get, may } from "../api.js";
import { h } from "../dom.js";
import { pageOfReplacement } from "../format.js";
import { isStill } from "../live.js";
import { t } from "../texts.js";

/** Adds the links below the page's headline. */
export async function showUnfinished() {
  if (!may("change_nodes") || isStill()) return;
  /** @type {{ node: string }[]} */
  const open = await get("/api/v1/replacements").catch(() => []);
  document.querySelector(".headline")?.after(...open.map(({ node: name }) => h("a", { class: "card", href: pageOfReplacement(name) }, t("replace.resume", { name }))));
}
