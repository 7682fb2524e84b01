// The welcome form: a mistake leaves all that was typed, and puts the cursor where it is.

import "./door.js";
import { $, say, set } from "../dom.js";
import { send } from "../api.js";
import { t } from "../texts.js";

const form = $("welcome");
const { code, password, again } = form.elements;
const button = form.querySelector("button");

/** Says what is wrong, if anything, and in which field. */
function complain(words, field) {
  say($("problem"), words);
  for (const one of [code, password, again]) {
    set(one, "aria-invalid", one === field && "true");
    set(one, "aria-describedby", one === field && "problem");
  }
  field?.focus();
  field?.select();
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  if (button.hasAttribute("aria-busy")) return;
  if (password.value !== again.value) return complain(t("welcome.differ"), again);
  complain("");
  set(button, "aria-busy", "true");
  try {
    await send("POST", "/api/v1/first-visit", { code: code.value, password: password.value });
  } catch ({ status, message }) {
    // A password that is set already may be this one: the answer to an earlier try can get lost.
    if (status !== 409) {
      set(button, "aria-busy", null);
      return status === 403 ? complain(t("welcome.wrong_code"), code) : complain(message, status === 400 ? password : null);
    }
  }
  form.action = "/ui/sign-in";
  form.submit();
});
