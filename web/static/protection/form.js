// The controls for who can call a function.

import { h } from "../dom.js";
import { get } from "../api.js";
import { choice, text } from "../controls/fields.js";
import { annotation, settingsForm } from "../controls/form.js";
import { t } from "../texts.js";

const AUTH = "bramble.auth";
const ALLOW = "bramble.allow";

/**
 * @param {HTMLElement} form
 * @param {import("../controls/form.js").Save} save
 * @param {string} namespace
 */
export function protectionForm(form, save, namespace) {
  let isEnforced = false;
  /** @type {import("../controls/form.js").Control} */
  const auth = {
    ...annotation(AUTH, choice(t("protection.callers"), [["", t("protection.anyone")], ["required", t("protection.authorised")]])),
    write: (value) => ({ [AUTH]: value, ...(!value && { [ALLOW]: "" }) }),
  };
  const isRequired = () => isEnforced || Boolean(auth.get());
  const grants = annotation(ALLOW, text(t("protection.grants"), { placeholder: "user:anna, function:button", hint: t("protection.grants_hint") }));
  // Grants alone also protect a function, so removing the last one must not open it.
  grants.write = (value) => ({ [AUTH]: auth.get(), [ALLOW]: isRequired() ? value : "" });
  const networks = annotation("bramble.allow-from", text(t("protection.networks"), { placeholder: "192.168.1.0/24", hint: t("protection.networks_hint") }));
  const enforced = h("p", { class: "control-note", hidden: true }, t("protection.enforced", { namespace }));
  const tokens = h("p", { class: "hint" }, h("a", { href: "/ui/people#token" }, t("protection.create_token")));

  function update() {
    auth.element.hidden = isEnforced;
    enforced.hidden = !isEnforced;
    for (const element of [grants.element, tokens]) element.hidden = !isRequired();
  }

  const content = [enforced, auth.element, grants.element, networks.element, tokens];
  const fields = settingsForm(form, { controls: [auth, grants, networks], content, save, update });
  return {
    /** @param {import("../controls/form.js").Settings} fn */
    follow({ annotations: stored = {} }) {
      // A text field would drop the line breaks of a list from a stack file.
      const annotations = Object.fromEntries(Object.entries(stored).map(([key, value]) => [key, value.trim().replace(/,?\n/g, ", ")]));
      if (ALLOW in annotations) annotations[AUTH] = "required";
      fields.follow({ annotations });
    },
    /** Shows whether the namespace protects all of its functions. */
    async showNamespace() {
      isEnforced = Boolean((await get(`/api/v1/namespaces/${encodeURIComponent(namespace)}`)).auth_required);
      update();
    },
  };
}
