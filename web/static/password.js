// Changing one's own password.

import { $, notify } from "./dom.js";
import { Refusal, send } from "./api.js";
import { sends } from "./form.js";
import { t } from "./texts.js";

/** Has the page's form change it, if there is one; `then` follows. */
export function changesPassword(then) {
  const form = $("password");
  if (!form) return;
  sends(form, async ({ old, new: chosen, again }) => {
    if (chosen.value !== again.value) throw new Refusal(0, t("people.differ"));
    await send("PUT", "/api/v1/session/password", { old: old.value, new: chosen.value });
    form.reset();
    notify(t("people.password_changed"));
    await then?.();
  });
  form.querySelector("button").disabled = false;
}
