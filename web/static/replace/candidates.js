// The Pis that can take over from the one that is being replaced.

import { Refusal, send } from "../api.js";
import { byId, confirmFirst, draw } from "../apps/view.js";
import { h } from "../dom.js";
import { t } from "../texts.js";
import { action } from "./action.js";
import { pathOfReplacement } from "./model.js";

/**
 * @param {import("./model.js").Replacement} replacement
 * @param {() => Promise<unknown>} refresh
 */
export function showCandidates({ node, candidates }, refresh) {
  /** @param {import("./model.js").Candidate} candidate */
  function row({ id, name, board, same_board: isSameBoard, fingerprint }) {
    const label = t("replace.use_as", { name: node });
    const adopt = (/** @type {boolean} */ confirmed) => send("POST", `${pathOfReplacement(node)}/adopt`, { id, confirmed }).then(refresh);
    const use = () => adopt(false).catch((error) => {
      if (!(error instanceof Refusal && error.status === 428)) throw error;
      confirmFirst({ title: t("replace.give_up_card"), text: error.message, action: label }, () => adopt(true));
    });
    return h("li", null,
      h("div", { class: "who" },
        h("span", { class: "name" }, h("b", null, name), h("span", { class: "faint" }, board)),
        isSameBoard && h("span", null, t("pi.new_card", { name: node })),
        fingerprint && h("span", null, t("replace.compare"), " ", h("code", { class: "fingerprint" }, fingerprint))),
      action(label, use, "primary"));
  }

  const [fresh, others] = [true, false].map((isNew) => candidates.filter((candidate) => candidate.is_new === isNew));
  draw(byId("new-pis"), fresh, row);
  draw(byId("other-pis"), others, row);
  byId("no-new-pi").hidden = fresh.length > 0;
  byId("others").hidden = !others.length;
}
