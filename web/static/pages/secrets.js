// The secrets of every namespace, with the functions that use them. The bramble never sends a value.

import "../shell.js";
import { $, h, list, notify, say, set } from "../dom.js";
import { on } from "../live.js";
import { HOME, get, may, send } from "../api.js";
import { attempt } from "../form.js";
import { pageOf } from "../format.js";
import { pupilName } from "../lessons/pupils.js";
import { classScope } from "../lessons/scope.js";
import { search } from "../search.js";
import { askSecret } from "../secret-form.js";
import { sure } from "../sure.js";
import { parts, t } from "../texts.js";

/** Milliseconds between looks at what others have changed. */
const AGAIN = 5000;

function link(full) {
  const [name, namespace] = full.split(".");
  return h("a", { href: pageOf({ name, namespace }) }, name);
}

function row({ name, namespace }) {
  let secret;
  const state = h("span", { class: "status bad" });
  const users = h("span", { class: "faint" });
  const change = h("button", { onclick: async () => (await askSecret({ name, namespace, replaces: !secret.missing })) && attempt(load) });
  const remove = h("button", { "aria-label": t("secrets.remove_named", { name }) }, t("secrets.remove"));
  const warning = h("span", { class: "problem", role: "alert" });
  const buttons = h("span", { class: "line", "data-changes": true }, change, remove);
  remove.addEventListener("click", () => say(warning, secret.used_by.length ? t("secrets.needed", { count: secret.used_by.length }) : ""));
  remove.addEventListener("blur", () => say(warning, ""));
  sure(remove, t("secrets.sure"), () => attempt(async () => {
    await send("DELETE", "/system/secrets", { name, namespace });
    notify(t("secrets.removed", { name }));
    $("content").focus();
    await load();
  }));
  return {
    element: h("li", { "data-name": name }, h("span", { class: "who" }, h("span", null, h("b", null, name), " ", state), users), buttons, warning),
    update(now) {
      if (String(now.used_by) !== String(secret?.used_by)) {
        const functions = h("span", null, now.used_by.map((full, at) => [at ? ", " : null, link(full)]));
        users.replaceChildren(...(now.used_by.length ? parts("secrets.used_by", { functions }) : [t("secrets.unused")]));
      }
      secret = now;
      say(state, now.missing ? t("secrets.missing") : "");
      say(change, now.missing ? t("secrets.create") : t("secrets.replace"));
      set(change, "aria-label", now.missing ? t("secrets.create_named", { name }) : t("secrets.replace_named", { name }));
      buttons.hidden = !now.may_change;
      remove.hidden = now.missing;
    },
  };
}

const showGroups = list($("secrets"), ({ namespace }) => namespace, ({ namespace }) => {
  const rows = h("ul", { class: "secrets" });
  const showRows = list(rows, ({ name }) => name, row);
  const [kind, owner] = [h("span", { class: "faint" }), h("bdi")];
  return {
    element: h("section", { class: "card", "data-namespace": namespace }, h("h2", null, kind, " ", owner), rows),
    update({ secrets }) {
      say(kind, pupilName(namespace) ? "" : t("secrets.namespace"));
      say(owner, pupilName(namespace) ?? namespace);
      showRows(secrets);
    },
  };
});

let all = null;
const matches = search(show);
const inScope = classScope($("search").parentElement, show);

function show() {
  if (!all) return;
  const found = all.filter(({ name, namespace, used_by: users }) => inScope(namespace) && matches(name, namespace, pupilName(namespace) ?? "", ...users));
  const namespaces = [...new Set([HOME, ...found.map((secret) => secret.namespace)])];
  const groups = namespaces.map((namespace) => ({ namespace, secrets: found.filter((secret) => secret.namespace === namespace) }));
  showGroups(groups.filter(({ secrets }) => secrets.length));
  say($("none"), found.length ? "" : $("search").value.trim() ? t("functions.not_found", { words: $("search").value.trim() }) : t("secrets.none"));
}

let loaded = -Infinity;
async function load() {
  loaded = performance.now();
  all = await get("/api/v1/secrets");
  show();
}

$("new").addEventListener("click", () => attempt(async () => {
  // Who may not change the whole bramble has namespaces of their own.
  const namespaces = may("change_images") ? await get("/system/namespaces") : [HOME];
  if (await askSecret({ namespaces })) await load();
}));

const look = () => load().catch((error) => say($("none"), error.message));
look();
on("activity", look);
on("nodes", () => performance.now() - loaded > AGAIN && look());
