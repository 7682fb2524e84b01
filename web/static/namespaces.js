// Namespaces: what their functions take together beside the limits, and what they reach.

import { $, h, notify, say } from "./dom.js";
import { get, may, send } from "./api.js";
import { attempt, follower, sends } from "./form.js";
import { DEFAULT_NAMESPACE } from "./format.js";
import { namedList, titleOf } from "./lists/named.js";
import { sure } from "./sure.js";
import { t } from "./texts.js";

const AMOUNTS = { functions: t("namespaces.functions"), replicas: t("namespaces.replicas"), memory: t("namespaces.memory"), cpu: t("namespaces.cpu") };
const REACH = { egress: t("namespaces.egress"), egress_allowed: t("namespaces.egress_allowed") };
const SHARES = {
  queued_calls: t("namespaces.queued_calls"), queued_bytes: t("namespaces.queued_bytes"), callbacks: t("namespaces.callbacks"), key_value: t("namespaces.key_value"),
  secrets: t("namespaces.secrets"), source: t("namespaces.source"), settings: t("namespaces.settings"), logs: t("namespaces.logs"),
  mqtt_messages: t("namespaces.mqtt_messages"),
};

/** Formats an amount of a shared resource the way it can be typed: `2500`, `256Ki`, `4Mi`. */
function amount(key, value) {
  if (key === "queued_calls" || key === "callbacks" || key === "mqtt_messages" || !value) return String(value);
  const kib = Math.ceil(value / 1024);
  return kib % 1024 ? `${kib}Ki` : `${kib / 1024}Mi`;
}

const path = (name) => `/api/v1/namespaces/${encodeURIComponent(name)}`;

/** `Functions: 3 of 5 · Replicas: 2 · …` */
const use = ({ quota, used }) => Object.entries(AMOUNTS)
  .map(([key, words]) => `${words}: ${quota[key] === undefined ? used[key] ?? 0 : t("namespaces.of", { used: used[key] ?? 0, limit: quota[key] })}`).join(" · ");

function row({ name }) {
  const [named, about] = [h("bdi"), h("span", { class: "faint" })];
  const title = [named, " ", about];
  function showTitle(now) {
    say(named, titleOf(name));
    say(about, use(now));
  }
  if (!may("change_namespaces")) return { element: h("li", null, title), update: showTitle };

  const input = (key, attributes) => h("input", { name: key, autocomplete: "off", autocapitalize: "none", spellcheck: "false", ...attributes });
  const limits = Object.entries(AMOUNTS).map(([key, words]) => ({ key, words, input: input(key, { placeholder: t("namespaces.no_limit") }) }));
  const reach = Object.entries(REACH).map(([key, words]) => ({ key, words, input: input(key, { required: true, list: "reach" }) }));
  const publish = { key: "publish_prefixes", words: t("namespaces.publish"), input: input("publish_prefixes", { placeholder: t("namespaces.publish_none") }) };
  const all = [...limits, ...reach, publish].map((one) => ({ ...one, follows: follower(one.input, "value") }));
  const shares = Object.entries(SHARES).map(([key, words]) => {
    const field = input(key);
    return { key, words, field, used: h("span", { class: "hint" }), follows: follower(field, "value") };
  });
  const auth = h("input", { type: "checkbox", name: "auth_required" });
  const followsAuth = follower(auth, "checked");
  const remove = h("button", { type: "button", hidden: name === DEFAULT_NAMESPACE }, t("namespaces.remove"));
  const form = h("form", null,
    all.map(({ words, input: own }) => h("label", { class: "field" }, words, own)),
    h("p", { class: "hint" }, t("namespaces.publish_hint")),
    h("p", null, h("label", { class: "check" }, auth, t("protection.namespace"))),
    h("details", null, h("summary", null, t("namespaces.shares")), h("p", { class: "hint" }, t("namespaces.shares_hint")),
      shares.map(({ words, field, used }) => h("label", { class: "field" }, words, field, used))),
    h("p", { class: "line" }, h("button", { class: "primary" }, t("namespaces.save")), remove,
      h("span", { class: "hint" }, t("namespaces.hint"))),
    h("p", { class: "problem", role: "alert" }));
  sends(form, async () => {
    const read = (some) => Object.fromEntries(some.map(({ key, input: { value } }) => [key, value.trim()]).filter(([, value]) => value));
    const { functions, replicas, ...amounts } = read(limits);
    const count = (text) => (text === undefined || !/^\d+$/.test(text) ? text : Number(text));
    const changed = Object.fromEntries(shares.map(({ key, field }) => [key, field.value.trim() || null]));
    const prefixes = publish.input.value.split(",").map((prefix) => prefix.trim()).filter((prefix) => prefix && prefix !== "none");
    await send("PUT", path(name), { shares: changed, publish_prefixes: prefixes, auth_required: followsAuth.differs() ? auth.checked : undefined, quota: { functions: count(functions), replicas: count(replicas), ...amounts }, ...read(reach) });
    notify(t("namespaces.saved", { name }));
    await showNamespaces();
  });
  sure(remove, t("namespaces.remove_sure"), () => attempt(async () => {
    await send("DELETE", `/system/namespace/${encodeURIComponent(name)}`, { name });
    notify(t("namespaces.removed", { name }));
    await showNamespaces();
  }));
  return {
    element: h("li", { "data-name": name }, h("details", null, h("summary", null, title), form)),
    update(now) {
      showTitle(now);
      followsAuth.hear(Boolean(now.auth_required));
      for (const { key, follows } of all) follows.hear(String(now.quota[key] ?? now[key] ?? ""));
      for (const { key, field, used, follows } of shares) {
        const share = now.shares?.[key] ?? {};
        const limit = share.limit === undefined ? t("namespaces.no_limit") : amount(key, share.limit);
        follows.hear(share.custom ? limit : "");
        field.placeholder = share.custom ? "" : limit;
        say(used, share.used === undefined ? "" : t("namespaces.used", { used: amount(key, share.used) }));
      }
    },
  };
}

const show = namedList($("namespaces"), row);

/** Shows them as they are now. */
export async function showNamespaces() {
  show(await get("/api/v1/namespaces"));
}

sends($("namespace"), async ({ name }) => {
  const made = name.value.trim();
  await send("POST", "/system/namespace/", { name: made });
  notify(t("namespaces.created", { name: made }));
  $("namespace").reset();
  await showNamespaces();
});
