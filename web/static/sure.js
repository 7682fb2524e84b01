// What cannot be undone is asked twice: the first press changes the button's words, the second does it.

import { say, set } from "./dom.js";

/** Milliseconds until a first press is forgotten. */
const FORGET = 4000;

/** Has `button` do `act` at its second press; in between it says `question`. */
export function sure(button, question, act) {
  const words = button.textContent;
  const name = button.getAttribute("aria-label");
  let forgetting = null;

  function ask(asks) {
    clearTimeout(forgetting);
    forgetting = asks ? setTimeout(forget, FORGET) : null;
    say(button, asks ? question : words);
    // A name of its own would hide the question from whoever hears instead of sees.
    set(button, "aria-label", asks ? null : name);
  }

  // The question stays while the button has the focus, so that nobody has to hurry.
  const forget = () => ask(document.activeElement === button);

  button.addEventListener("click", () => {
    const agreed = forgetting !== null;
    // A third press asks again: by then, the button may be about something else.
    ask(!agreed);
    if (agreed) act();
  });
}
