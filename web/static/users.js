// All users: an admin adds them, says what they may do, gives them new passwords, and removes them.

import { $, h, notify, say, set } from "./dom.js";
import { get, send } from "./api.js";
import { attempt, follower, sends } from "./form.js";
import { classOf } from "./lessons/classes.js";
import { namedList, titleOf } from "./lists/named.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

const ROLES = { admin: t("users.admin"), deployer: t("users.deployer"), viewer: t("users.viewer"), invoker: t("users.invoker") };

/** What stands in place of namespaces where the last one was removed. No namespace is called so. */
const NONE = t("users.no_namespace");

const plain = { autocomplete: "off", autocapitalize: "none", spellcheck: "false" };
const path = (name) => `/api/v1/users/${encodeURIComponent(name)}`;

/** Namespaces, as people write them; null for all. */
const named = (text) => {
  const names = text.split(/[\s,]+/).filter(Boolean);
  return names.length ? names : null;
};

/** The fields for what a user may do, and for a password that an admin gives them. */
function fields(title) {
  const role = h("select", { name: "role" }, Object.entries(ROLES).map(([name, words]) => h("option", { value: name, selected: name === "deployer" }, `${name}: ${words}`)));
  const namespaces = h("input", { name: "namespaces", placeholder: t("users.all"), ...plain });
  const password = h("input", { name: "password", ...plain });
  const only = h("label", { class: "field" }, t("users.only_in"), namespaces);
  const arrange = () => { only.hidden = role.value !== "deployer"; };
  role.addEventListener("change", arrange);
  return { role, namespaces, password, arrange, elements: [h("label", { class: "field" }, t("users.role"), role), only, h("label", { class: "field" }, title, password)] };
}

/** A user's role, and where it holds. */
function rights({ role, namespaces }) {
  if (!namespaces) return role;
  return namespaces.length ? t("users.role_in", { role, namespaces: namespaces.join(", ") }) : t("users.role_nowhere", { role });
}

function row(user) {
  const [title, about, username] = [h("bdi"), h("span", { class: "faint" }), h("span", { class: "hint" })];
  const { role, namespaces, password, arrange, elements } = fields(t("users.new_password"));
  const remove = h("button", { type: "button" }, t("users.remove"));
  const form = h("form", null, elements, h("p", { class: "line" }, h("button", { class: "primary" }, t("users.save")), remove, username), h("p", { class: "problem", role: "alert" }));
  const roles = follower(role, "value");
  const places = follower(namespaces, "value");
  sends(form, async () => {
    await send("PUT", path(user.name), {
      role: roles.differs() ? role.value : undefined,
      namespaces: role.value === "deployer" && places.differs() ? named(namespaces.value) : undefined,
      password: password.value || undefined,
    });
    password.value = "";
    notify(t("users.saved", { name: user.name }));
    await showUsers();
  });
  sure(remove, t("users.remove_sure"), () => attempt(async () => {
    await send("DELETE", path(user.name));
    notify(t("users.removed", { name: user.name }));
    await showUsers();
  }));
  return {
    element: h("li", { "data-name": user.name }, h("details", null, h("summary", null, title, " ", about), form)),
    update(now) {
      say(title, titleOf(user.name));
      roles.hear(now.role);
      // An empty field is all of them, also for who has none at present.
      places.hear(now.namespaces ? now.namespaces.join(", ") || NONE : "");
      arrange();
      if (now.has_password) say(about, classOf(now.name) ? `${now.name} · ${rights(now)}` : rights(now));
      else say(about, classOf(now.name) ? "" : t("users.without_password", { rights: rights(now) }));
      say(username, classOf(now.name) ? t("users.username", { name: now.name }) : "");
    },
  };
}

const show = namedList($("users"), row);

/** Shows them as they are now. */
export async function showUsers() {
  show(await get("/api/v1/users"));
}

const name = h("input", { name: "name", maxlength: 63, required: true, ...plain });
const added = fields(t("users.password"));
set(added.password, "required", true);
$("user").append(h("label", { class: "field" }, t("users.name"), name), ...added.elements, h("p", null, h("button", { class: "primary" }, t("users.add"))), h("p", { class: "problem", role: "alert" }));
sends($("user"), async () => {
  const namespaces = added.role.value === "deployer" ? named(added.namespaces.value) : null;
  await send("POST", "/api/v1/users", { name: name.value.trim(), password: added.password.value, role: added.role.value, namespaces: namespaces ?? undefined });
  notify(t("users.added", { name: name.value.trim() }));
  $("user").reset();
  added.arrange();
  await showUsers();
});
