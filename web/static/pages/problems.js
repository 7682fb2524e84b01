// The list of problems, each with its fix and the buttons for muting it.

import "../shell.js";
import "../live.js";
import { get, send } from "../api.js";
import { byId, poll } from "../apps/view.js";
import { h, list, say, sayWithCode } from "../dom.js";
import { attempt } from "../form.js";
import { ago } from "../format.js";
import { t } from "../texts.js";

/**
 * @typedef {{ id: string, kind: string, severity: string, title: string, text: string, fix: string, link: string,
 *   since?: string, active: boolean, always_muted?: boolean, isAdvice?: boolean }} Problem
 */

const PATH = "/api/v1/problems";

/**
 * @param {Problem} problem
 * @param {string} label
 * @param {string} method
 * @param {{ always: boolean }} [body]
 */
function muteButton({ id }, label, method, body) {
  const onclick = () => attempt(async () => {
    await send(method, `${PATH}/${encodeURIComponent(id)}/mute`, body);
    await refresh();
    // The button is gone, because its problem has moved to the other list.
    byId("count").focus();
  });
  return h("button", { type: "button", "data-needs": "change_nodes", "aria-describedby": `title-${id}`, onclick }, label);
}

/** @param {Problem} problem */
function linkLabel({ link }) {
  if (link.endsWith("/recover")) return t("recover.title");
  if (link.startsWith("/ui/replace")) return t("problems.open_replace");
  if (link.startsWith("/ui/settings")) return t("problems.open_settings");
  if (link.startsWith("/ui/apps")) return t("problems.open_app");
  if (link.startsWith("/ui/functions")) return t("problems.open_function");
  return link.includes("#") ? t("problems.open_pi") : t("problems.open_pis");
}

/** @param {Problem} problem */
function badge({ active, severity, isAdvice }) {
  if (!active) return [t("problems.inactive"), "rest"];
  if (isAdvice) return [t("problems.advice"), "rest"];
  return severity === "serious" ? [t("problems.serious"), "bad"] : [t("problems.warning"), "warn"];
}

/**
 * @param {Problem} problem
 * @param {boolean} isMuted
 */
function card(problem, isMuted) {
  const title = h(isMuted ? "h3" : "h2", { id: `title-${problem.id}` });
  const [status, note, text, fix] = [h("span"), h("span", { class: "faint" }), h("p"), h("p")];
  const buttons = isMuted ? [muteButton(problem, t("problems.unmute"), "DELETE")] : [
    muteButton(problem, t("problems.mute"), "PUT", { always: false }),
    muteButton(problem, t("problems.mute_always"), "PUT", { always: true }),
  ];
  const link = h("a", { class: "button", href: problem.link, "aria-describedby": title.id }, linkLabel(problem));
  return {
    element: h("li", { class: "card people", "data-kind": problem.kind },
      h("div", { class: "line" }, title, status, note), text, fix,
      // Muting is a change, which needs a leader.
      h("p", { class: "line" }, link, problem.kind !== "no-leader" && buttons)),
    /** @param {Problem} now */
    update(now) {
      const [label, style] = badge(now);
      say(title, now.title);
      link.setAttribute("href", now.link);
      say(link, linkLabel(now));
      say(status, label).className = `status ${style}`;
      if (isMuted) say(note, now.always_muted ? t("problems.muted_always") : t("problems.muted_for_now"));
      else say(note, now.since ? ago(now.since) : "");
      sayWithCode(text, now.text);
      sayWithCode(fix, now.fix);
      text.hidden = fix.hidden = !now.active;
    },
  };
}

const [showProblems, showMuted] = ["problems", "muted"].map((name) => list(
  byId(name),
  (/** @type {Problem} */ { id }) => id,
  (/** @type {Problem} */ problem) => card(problem, name === "muted"),
));

const refresh = poll(async () => {
  const { problems, advice = [], muted } = await get(PATH);
  say(byId("count"), problems.length ? t("problems.count", { count: problems.length }) : t("problems.none"));
  showProblems([...problems, ...advice.map((/** @type {Problem} */ entry) => ({ ...entry, isAdvice: true }))]);
  showMuted(muted);
  byId("muted-section").hidden = !muted.length;
}, byId("error"));
