// The number of a function's replicas: it says what fits while it is typed, and asks before more are started than fit.

import { $, notify, say, set } from "./dom.js";
import { Refusal, messageOf, send } from "./api.js";
import { fit } from "./fit.js";
import { isStill } from "./live.js";
import { t } from "./texts.js";

/** Milliseconds without a key after which the bramble is asked what fits. */
const SETTLED = 200;

/** Minds the form; answers a function that takes the number of replicas that the function has. */
export function scaleForm({ name, namespace }) {
  const field = $("wanted");
  let present = 0;
  /** The number about which the person is being asked. */
  let asked = null;
  /** Grows with everything that the person does: answers to earlier things are dropped. */
  let turn = 0;
  let pause;

  const typed = () => (/^\d+$/.test(field.value.trim()) ? Number(field.value) : null);
  const isTyped = () => "typed" in field.dataset;

  /** Fewer always fit. Where the bramble cannot tell, scaling itself says why. */
  const weigh = async (replicas) => (replicas > present ? fit({ service: name, namespace }, replicas).catch(() => null) : null);

  function tell(words, isWarning = false) {
    say($("fit-words"), words);
    set($("fit"), "data-warns", isWarning);
    $("fit-choice").hidden = asked === null;
  }

  function begin() {
    clearTimeout(pause);
    turn += 1;
    asked = null;
    return turn;
  }

  function settle(replicas) {
    begin();
    if ($("fit").contains(document.activeElement)) field.focus();
    tell("");
    field.value = String(replicas);
    delete field.dataset.typed;
    delete field.dataset.edited;
  }

  async function scale(replicas) {
    settle(replicas);
    try {
      const answer = await send("POST", `/system/scale-function/${name}?namespace=${encodeURIComponent(namespace)}`, { serviceName: name, namespace, replicas });
      const { text: held } = await messageOf(answer);
      if (!held) return;
      notify(held);
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      notify(error.message, "bad");
    }
    if (!isTyped()) settle(present);
  }

  async function wish(replicas) {
    const mine = begin();
    field.value = String(replicas);
    field.dataset.typed = "";
    const room = await weigh(replicas);
    if (mine !== turn) return;
    if (!room || room.fits) {
      await scale(replicas);
      return;
    }
    asked = { replicas, most: room.most };
    say($("fit-most"), t("function.take_most", { count: room.most })).hidden = room.most <= present;
    say($("fit-anyway"), t("function.take_anyway", { count: replicas }));
    tell(room.words, true);
  }

  function submit() {
    if (typed() === null) settle(present);
    else wish(typed());
  }

  field.addEventListener("input", () => {
    const mine = begin();
    field.dataset.typed = "";
    $("fit-choice").hidden = true;
    if (typed() === null) {
      tell(t("function.no_number"), true);
      return;
    }
    pause = setTimeout(async () => {
      const room = await weigh(typed());
      if (mine === turn) tell(room?.words ?? "", room?.fits === false);
    }, SETTLED);
  });
  field.addEventListener("blur", () => !isStill() && isTyped() && asked === null && submit());
  $("scale").addEventListener("submit", (event) => {
    event.preventDefault();
    submit();
  });
  $("scale").addEventListener("keydown", ({ key }) => key === "Escape" && settle(present));
  $("fewer").addEventListener("click", () => wish(Math.max(0, (typed() ?? present) - 1)));
  $("more").addEventListener("click", () => wish((typed() ?? present) + 1));
  $("fit-most").addEventListener("click", () => scale(asked.most));
  $("fit-anyway").addEventListener("click", () => scale(asked.replicas));
  $("fit-cancel").addEventListener("click", () => settle(present));

  return (replicas) => {
    const isNews = replicas !== present || $("scale-fields").disabled;
    present = replicas;
    $("scale-fields").disabled = false;
    if (isNews && !isTyped()) field.value = String(replicas);
  };
}
