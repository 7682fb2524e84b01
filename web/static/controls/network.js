// The control for the addresses that a function can connect to.

import { h, say } from "../dom.js";
import { get } from "../api.js";
import { choice, grouped, items, text } from "./fields.js";
import { annotation, settingsForm } from "./form.js";
import { LANGUAGE, t } from "../texts.js";

const AREAS = new Map([["internet", t("controls.the_internet")], ["lan", t("controls.the_lan")], ["none", t("controls.the_gateway")]]);

/** @param {string} egress */
const inWords = (egress) => new Intl.ListFormat(LANGUAGE).format(items(egress).map((item) => AREAS.get(item) ?? item));

/** @param {HTMLElement} form @param {import("./form.js").Save} save @param {string} namespace */
export function networkForm(form, save, namespace) {
  const area = choice(t("controls.reach"), [
    ["", t("controls.reach_default")], ["none", t("controls.reach_none")], ["internet", t("controls.reach_internet")],
    ["lan", t("controls.reach_lan")], ["internet,lan", t("controls.reach_all")], ["listed", t("controls.reach_listed")],
  ]);
  const addresses = text(t("controls.addresses"), { placeholder: "192.168.1.20, 10.0.0.0/24", hint: t("controls.addresses_hint") });
  const takesAddresses = () => ["internet", "lan", "listed"].includes(area.get());
  const limits = h("p", { class: "hint" });
  const chosen = () => (takesAddresses() ? [area.get(), ...items(addresses.get())] : [area.get()]).filter((item) => item !== "listed").join(",");
  const lacksAddress = () => area.get() === "listed" && !chosen();

  /** @type {import("./form.js").Control} */
  const control = {
    ...annotation("bramble.egress", {
      ...grouped(t("controls.network"), area.element, addresses.element),
      // An empty value would select the default, which may allow more.
      get: () => (lacksAddress() ? "none" : chosen()),
      check: () => (lacksAddress() ? t("controls.needs_address") : ""),
      set(value) {
        const all = items(value);
        const listed = all.filter((item) => !AREAS.has(item));
        area.set([...AREAS.keys()].filter((name) => all.includes(name)).join(",") || (listed.length ? "listed" : ""));
        addresses.set(listed.join(", "));
      },
    }),
    explain: ({ id, args }) => (id === "namespaces.egress-denied" ? t("controls.reach_denied", { most: inWords(args.allowed) }) : ""),
  };

  return {
    ...settingsForm(form, {
      controls: [control],
      content: [control.element, limits],
      save,
      update: () => { addresses.element.hidden = !takesAddresses(); },
    }),
    /** Shows the namespace's default and its limit. */
    async showLimits() {
      const { egress: usual, egress_allowed: most } = await get(`/api/v1/namespaces/${encodeURIComponent(namespace)}`);
      const limit = most === "internet,lan" ? "" : t("controls.reach_limit", { most: inWords(most) });
      say(limits, `${t("controls.reach_usual", { namespace, usual: inWords(usual) })} ${limit}`);
    },
  };
}
