// A part of the settings: its forms are disabled until it is loaded, so that nobody changes what they have not seen.

import { notify, say } from "./dom.js";
import { Refusal, may } from "./api.js";
import { sends } from "./form.js";
import { t } from "./texts.js";

/** Milliseconds until what could not be loaded is asked for again. */
const AGAIN = 2000;

/** Enables the forms in `part` once `look` has worked; until then, the first of them says what stands in the way. */
export async function loads(part, look) {
  if (!may(part.closest("[data-needs]").dataset.needs)) return;
  const problem = part.querySelector(".problem");
  try {
    await look();
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    say(problem, error.message);
    setTimeout(loads, AGAIN, part, look);
    return;
  }
  say(problem, "");
  for (const fields of part.querySelectorAll("fieldset")) fields.disabled = false;
}

/** Has `form` do `save(fields)` when it is sent, say so, and `look` at what came of it. */
export function saves(form, save, look) {
  sends(form, async (fields) => {
    await save(fields);
    // What is saved is not lost when the page is loaded again.
    for (const field of fields) field.removeAttribute("data-edited");
    notify(t("settings.saved"));
    await look?.();
  });
}
