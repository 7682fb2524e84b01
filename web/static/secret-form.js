// The dialog in which a secret gets its value, typed or from a file. The value leaves the page with the dialog.

import { h, notify } from "./dom.js";
import { HOME, Refusal, send } from "./api.js";
import { sends } from "./form.js";
import { parts, t } from "./texts.js";

/** The longest value that the bramble keeps, in bytes. */
const LONGEST = 1 << 20;

const PLAIN = { autocomplete: "off", autocapitalize: "none", autocorrect: "off", spellcheck: "false" };

/** Every byte of a file: it may be a key, or a picture. */
async function base64(file) {
  if (file.size > LONGEST) throw new Refusal(413, t("secrets.too_large"));
  const buffer = await file.arrayBuffer().catch(() => { throw new Refusal(0, t("secrets.unreadable")); });
  return btoa(Array.from(new Uint8Array(buffer), (byte) => String.fromCharCode(byte)).join(""));
}

/**
 * Asks for the value of the secret `name`, or for a name as well, and saves it; answers whether it did. `namespaces` are those to choose
 * from, and `replaces` says that the secret is there.
 */
export function askSecret({ name, namespace = HOME, namespaces = [namespace], replaces = false }) {
  const field = (title, input, hint) => h("label", { class: "field" }, title, input, hint && h("span", { class: "hint" }, hint));
  const named = h("input", { ...PLAIN, name: "secret", required: true, value: name });
  const where = h("select", { name: "where" }, namespaces.map((one) => h("option", { selected: one === namespace }, one)));
  const value = h("textarea", { ...PLAIN, name: "value", rows: 3, class: "veiled" });
  const file = h("input", { type: "file", name: "file", onchange: () => { value.value = ""; } });
  value.addEventListener("input", () => { file.value = ""; });
  const veil = h("input", { type: "checkbox", onchange: () => value.classList.toggle("veiled", !veil.checked) });
  let title = t("secrets.new");
  if (name) title = replaces ? t("secrets.replace_named", { name }) : t("secrets.create_named", { name });
  const form = h("form", { oninput: () => { form.dataset.typed = ""; } },
    h("h2", { id: "secret-title" }, title),
    !name && field(t("secrets.name"), named, t("secrets.name_hint")),
    namespaces.length > 1 && field(t("secrets.namespace"), where),
    field(t("secrets.value"), value),
    h("label", { class: "check" }, veil, t("secrets.show_value")),
    field(t("secrets.file"), file),
    h("p", { class: "hint" }, t("secrets.never_again")),
    h("p", { class: "problem", role: "alert" }),
    h("p", { class: "line" },
      h("button", { class: "primary", "data-changes": true }, t("secrets.save")),
      h("button", { type: "button", onclick: () => dialog.close() }, t("secrets.cancel"))));
  const dialog = h("dialog", { class: "card secret", "aria-labelledby": "secret-title" }, form);

  sends(form, async () => {
    const [chosen] = file.files;
    // The end of a line that was copied with a password is no part of it.
    const typed = value.value.replace(/^(.*)\n+$/, "$1");
    const secret = { name: named.value.trim(), namespace: where.value, ...(chosen ? { rawValue: await base64(chosen) } : { value: typed }) };
    await send(replaces ? "PUT" : "POST", "/system/secrets", secret);
    notify(t("secrets.saved", { name: secret.name }));
    dialog.close("saved");
  });
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(dialog.returnValue === "saved");
    });
  });
}

/** Says that a secret is missing, with a button that creates it; calls `made` then. */
export function missingSecret(name, namespace, made) {
  const create = async () => (await askSecret({ name, namespace })) && made();
  return h("p", { class: "offer" },
    h("span", null, parts("secrets.is_missing", { name: h("b", null, name) })),
    h("button", { type: "button", "data-changes": true, "aria-label": t("secrets.create_named", { name }), onclick: create }, t("secrets.create")));
}
