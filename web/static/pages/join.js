// A pupil joins a class: a code, a first name, three pictures, and their home page opens.

import "./door.js";
import { $, h, say, set } from "../dom.js";
import { Refusal } from "../api.js";
import { joinedClass, setJoinedClass } from "../lessons/joined.js";
import { askToJoin, findClass, pause } from "../lessons/joining.js";
import { choosePictures, enterPictures, forgetPictures } from "../lessons/pictures.js";
import { t } from "../texts.js";

const { code, name, send: button } = $("join").elements;

/** The interval at which a pupil who is waiting for approval asks again. */
const APPROVAL_MS = 2000;

/** "code", "name", "taken", "pictures" or "waiting". */
let step = $("code-field").hidden ? "name" : "code";
/** Counts the steps shown, so that a response to an abandoned one is ignored. */
let turn = 0;
/** The names of which the pupil has said that they are someone else's. */
const declined = new Set();

function busy(is) {
  for (const each of [button, ...$("choices").children]) each.disabled = is;
  if (step === "code") say(button, t("join.next"));
  else say(button, is ? t("join.joining") : t("join.join"));
}

function show(next) {
  step = next;
  turn += 1;
  forgetPictures();
  $("join").hidden = step !== "code" && step !== "name";
  $("code-field").hidden = step !== "code";
  $("name-field").hidden = $("other-class").hidden = step === "code";
  name.required = step === "name";
  for (const id of ["taken", "pictures", "waiting"]) $(id).hidden = step !== id;
  if (step === "code") say($("heading"), t("join.title"));
  busy(false);
  ({ code, name }[step] ?? $(step)).focus();
}

/** Runs a step, and shows a refusal beside the field that it is about. */
async function attempt(what) {
  say($("problem"), "");
  for (const field of [code, name]) set(field, "aria-invalid", null);
  try {
    await what();
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    // The class may have closed since it was looked up.
    if (error.status === 403 && !(await enterClass().catch(() => true))) return;
    show(step === "code" || [404, 429].includes(error.status) ? "code" : "name");
    if (error.id?.id === "lessons.joining-closed") say($("news"), "");
    say($("problem"), error.message);
    if ([400, 404].includes(error.status)) set(step === "code" ? code : name, "aria-invalid", true);
  }
}

/** Names the class that the code belongs to and asks for a name, or explains that it is closed. Returns whether it is open. */
async function enterClass() {
  const { title, closed, joining_closed: isJoiningClosed } = await findClass(code.value);
  if (closed) {
    code.value = "";
    show("code");
    say($("news"), t("join.closed", { title }));
    return false;
  }
  if (step === "code") show("name");
  say($("heading"), title);
  say($("news"), isJoiningClosed ? t("join.joining_closed") : "");
  return true;
}

/** Asks a question, with a button for each `[label, action]`. The last one means "no". */
function ask(question, choices) {
  say($("who"), question);
  $("choices").replaceChildren(...choices.map(([label, action], at) => {
    const isNo = at === choices.length - 1;
    const id = isNo ? "no" : at === 0 && "yes";
    return h("button", { type: "button", id, class: !isNo && "primary", onclick: () => attempt(action) }, label);
  }));
  show("taken");
}

function chooseAnother(taken) {
  declined.add(taken.toLowerCase());
  show("name");
  say($("problem"), t("join.another", { name: taken }));
}

async function awaitApproval(body) {
  say($("waiting-hint"), body.again ? t("join.waiting_hint", { name: body.name }) : t("join.waiting_hint_new", { name: body.name }));
  if (step !== "waiting") show("waiting");
  const own = turn;
  await pause(APPROVAL_MS);
  if (own === turn) await join(body);
}

/** Asks the pupil to "choose" or "enter" their pictures, and sends them. */
function askForPictures(prompt, body, problem) {
  show("pictures");
  $("forgotten").hidden = prompt !== "enter";
  $("forgotten").onclick = () => attempt(() => join({ ...body, forgotten: true }));
  (prompt === "enter" ? enterPictures : choosePictures)(body.name, problem, (pictures) => attempt(async () => {
    try {
      await join(body, { pictures });
    } catch (error) {
      if (error.id?.id !== "lessons.wrong-pictures") throw error;
      // After the last guess, this waits for the teacher.
      await join(body, { problem: error.message });
    }
  }));
}

/** Sends `body`, with `pictures` only this once. `problem` is shown if pictures are needed. */
async function join(body, { pictures, problem = "" } = {}) {
  // A second press would find the name taken.
  busy(true);
  const own = turn;
  const { namespace, taken, similar, waiting, symbol, prompt } = await askToJoin({ code: code.value, prompt: true, pictures, ...body });
  const comeBack = (known) => () => join({ name: known, again: true });
  const asNew = () => join({ name: body.name });
  if (namespace) {
    window.announceUser(namespace);
    setJoinedClass(code.value);
    location.assign("/ui/");
  } else if (prompt) {
    if (own === turn) askForPictures(prompt, body, problem);
  } else if (waiting) {
    say($("symbol"), symbol);
    if (own === turn) await awaitApproval(body);
  } else if (taken) {
    ask(t("join.taken", { name: body.name }), [[t("join.yes"), comeBack(body.name)], [t("join.no"), () => chooseAnother(body.name)]]);
  } else {
    const names = similar.filter((known) => !declined.has(known.toLowerCase()));
    const choices = names.map((known) => [t("join.i_am", { name: known }), comeBack(known)]);
    if (names.length) ask(t("join.similar"), [...choices, [t("join.new_here", { name: body.name }), asNew]]);
    else await asNew();
  }
}

/** Tells a pupil whose session has ended what happened to their class. */
async function explainEnd() {
  code.value = joinedClass() ?? "";
  try {
    if (code.value && !(await enterClass())) return;
  } catch (error) {
    if (error.status !== 404) throw error;
    setJoinedClass(null);
    code.value = "";
  }
  say($("news"), t("join.ended"));
}

$("join").addEventListener("submit", (event) => {
  event.preventDefault();
  attempt(step === "code" ? enterClass : () => join({ name: name.value.trim(), suggest: true }));
});
$("other-class").addEventListener("click", () => attempt(() => {
  code.value = "";
  say($("news"), "");
  show("code");
}));
for (const id of ["cancel", "pictures-cancel"]) $(id).addEventListener("click", () => show("name"));
// Someone who comes back with the browser's button finds the page as it was left.
addEventListener("pageshow", ({ persisted }) => persisted && show(step === "code" ? "code" : "name"));

if (step === "name") attempt(enterClass);
else if (new URLSearchParams(location.search).has("ended")) attempt(explainEnd);
else if (new URLSearchParams(location.search).has("replaced")) say($("news"), t("join.replaced"));
