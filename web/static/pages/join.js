// A pupil joins a lesson: a code, a first name, and the editor opens.

import "./door.js";
import { $, say, set } from "../dom.js";
import { Refusal, send } from "../api.js";
import { pageOf } from "../format.js";
import { t } from "../texts.js";

const { code, name, send: button } = $("join").elements;

/** The field that a refusal is about, by its status. */
const WRONG = { 400: name, 404: code };

/** How long to keep trying while the Pis elect a leader. */
const PATIENCE_MS = 30_000;
const RETRY_MS = 1000;

async function sendPatiently(body) {
  const deadline = performance.now() + PATIENCE_MS;
  for (;;) {
    try {
      return await send("POST", "/api/v1/join", body);
    } catch (error) {
      if (![0, 502, 503, 504].includes(error.status) || performance.now() > deadline) throw error;
    }
    await new Promise((resolve) => { setTimeout(resolve, RETRY_MS); });
  }
}

function busy(is) {
  for (const each of [button, $("yes"), $("no")]) each.disabled = is;
  say(button, is ? t("join.joining") : t("join.join"));
}

/** Shows the form, or the question whether somebody who has joined is back. */
function ask(question) {
  $("join").hidden = question;
  $("taken").hidden = !question;
}

async function join(again) {
  say($("problem"), "");
  for (const field of [code, name]) set(field, "aria-invalid", null);
  // A second press would find the name taken.
  busy(true);
  try {
    const answer = await sendPatiently({ code: code.value, name: name.value, again });
    const { namespace, function: last } = await answer.json();
    location.assign(last ? `${pageOf({ namespace, name: last })}/code` : "/ui/new");
  } catch (error) {
    busy(false);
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
addEventListener("pageshow", ({ persisted }) => persisted && busy(false));
$("yes").addEventListener("click", () => join(true));
$("no").addEventListener("click", () => {
  ask(false);
  say($("problem"), t("join.another", { name: name.value.trim() }));
  name.focus();
});
