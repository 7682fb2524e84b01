// People: one's own password, sessions and tokens; for admins all users; and namespaces.

import "../shell.js";
import { $, h, list, say } from "../dom.js";
import { get, may, send } from "../api.js";
import { copyButton } from "../copy.js";
import { attempt, sends } from "../form.js";
import { ago } from "../format.js";
import { nameWithClass } from "../lessons/pupils.js";
import { on } from "../live.js";
import { showNamespaces } from "../namespaces.js";
import { changesPassword } from "../password.js";
import { sure } from "../sure.js";
import { LANGUAGE, t } from "../texts.js";
import { showUsers } from "../users.js";

/** Milliseconds without an event after which all is asked for again. */
const SETTLED = 500;

// Where programs reach the bramble: two levels above this page, also below a path of a proxy.
say($("gateway"), new URL("..", location.href).href.replace(/\/$/, ""));

changesPassword(look);

/** An entry that can be ended or removed: `{ element, update(words) }`. */
function entry(title, { press, label, question }, path) {
  const words = h("span", { class: "faint" });
  const button = h("button", { type: "button", "aria-label": label }, press);
  sure(button, question, () => attempt(async () => {
    await send("DELETE", path);
    await look();
  }));
  return { element: h("li", { class: "line" }, h("b", null, title), words, button), button, words };
}

const sessions = (place) => list(place, ({ id }) => id, ({ id, user, client, is_this: isThis }) => {
  const [browser, system] = (client || t("people.program")).split(" on ");
  const name = system ? t("people.client", { browser, system }) : browser;
  const ending = { press: t("people.end"), label: t("people.end_named", { name }), question: t("people.end_sure") };
  const { element, button, words } = entry(name, ending, `/api/v1/sessions/${id}`);
  button.hidden = isThis;
  const where = () => [isThis && t("people.this_one"), place !== $("sessions") && (nameWithClass(user) ?? user)];
  return { element, update: ({ at }) => say(words, [...where(), at && t("people.since", { time: new Date(at).toLocaleString(LANGUAGE) })].filter(Boolean).join(" · ")) };
});
const showOwn = sessions($("sessions"));
const showOthers = sessions($("others"));

const showTokens = list($("tokens"), ({ id }) => id, ({ id, name }) => {
  const removal = { press: t("people.remove"), label: t("people.remove_named", { name }), question: t("people.remove_sure") };
  const { element, words } = entry(name, removal, `/api/v1/tokens/${id}`);
  return {
    element,
    update({ created, expires, functions }) {
      const end = expires ? t("people.expires", { date: new Date(expires).toLocaleDateString(LANGUAGE) }) : t("people.never_expires");
      say(words, `${t("people.created", { when: ago(created) })} · ${end}${functions ? ` · ${t("protection.token_limited", { functions: functions.join(", ") })}` : ""}`);
    },
  };
});

sends($("token"), async ({ name, days, functions }) => {
  const limit = functions.value.match(/[^\s,]+/g) ?? undefined;
  const answer = await send("POST", "/api/v1/tokens", { name: name.value.trim(), days: days.value ? Number(days.value) : undefined, functions: limit });
  $("value").value = (await answer.json()).token;
  $("made").hidden = false;
  say($("copy"), t("people.copy")).focus();
  $("token").reset();
  await look();
});

copyButton($("copy"), $("value"));

/** Shows all as it is now. */
async function look() {
  const [open, tokens] = await Promise.all([get("/api/v1/sessions"), get("/api/v1/tokens")]);
  const isOwn = ({ user }) => user === $("own").dataset.user;
  showOwn(open.filter(isOwn));
  showOthers(open.filter((session) => !isOwn(session)));
  showTokens(tokens.filter(isOwn));
}

const shown = [look, may("change_users") && showUsers, may("view_functions") && showNamespaces].filter(Boolean);
const all = () => shown.forEach(attempt);
all();

// What others change is among the events.
let newest;
let pause;
on("activity", ([last]) => {
  if (newest !== undefined && last?.time !== newest) {
    clearTimeout(pause);
    pause = setTimeout(all, SETTLED);
  }
  newest = last?.time ?? null;
});
