// A pupil joins a lesson: a code, a first name, and the editor opens.

import "./door.js";
import { $, say, set } from "../dom.js";
import { Refusal, send } from "../api.js";
import { pageOf } from "../format.js";
import { t } from "../texts.js";

const { code, name, send: button } = $("join").elements;

/** The field that a refusal is about, by its status. */
const WRONG = { 400: name, 404: code };

/** Shows the form, or the question whether somebody who has joined is back. */
function ask(question) {
  $("join").hidden = question;
  $("taken").hidden = !question;
}

async function join(again) {
  say($("problem"), "");
  for (const field of [code, name]) set(field, "aria-invalid", null);
  // A second press would find the name taken.
  button.disabled = true;
  try {
    const answer = await send("POST", "/api/v1/join", { code: code.value, name: name.value, again });
    const { namespace, function: last } = await answer.json();
    location.assign(last ? `${pageOf({ namespace, name: last })}/code` : "/ui/new");
  } catch (error) {
    button.disabled = false;
    if (!(error instanceof Refusal)) throw error;
    const taken = error.status === 409 && !again;
    ask(taken);
    if (taken) {
      say($("who"), t("join.taken", { name: name.value.trim() }));
      $("taken").focus();
    } else {
      say($("problem"), error.message);
      const wrong = WRONG[error.status];
      (wrong ? set(wrong, "aria-invalid", true) : button).focus();
    }
  }
}

$("join").addEventListener("submit", (event) => {
  event.preventDefault();
  join(false);
});
// Whoever comes back by the browser's button finds the page as it was left.
addEventListener("pageshow", () => { button.disabled = false; });
$("yes").addEventListener("click", () => join(true));
$("no").addEventListener("click", () => {
  ask(false);
  say($("problem"), t("join.another", { name: name.value.trim() }));
  name.focus();
});
