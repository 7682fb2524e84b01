// The three secret pictures with which a pupil returns on a shared device. The page shows only how many are selected.

import { h, say } from "../dom.js";
import { t } from "../texts.js";
import { draw } from "./drawings.js";

const LENGTH = 3;

/** Each picture's name in the API, and its label. */
const PICTURES = [
  ["cat", t("join.cat")],
  ["fish", t("join.fish")],
  ["elephant", t("join.elephant")],
  ["turtle", t("join.turtle")],
  ["banana", t("join.banana")],
  ["pizza", t("join.pizza")],
  ["flower", t("join.flower")],
  ["moon", t("join.moon")],
  ["house", t("join.house")],
  ["car", t("join.car")],
  ["football", t("join.football")],
  ["crown", t("join.crown")],
];

/** @param {string} name */
const part = (name) => /** @type {HTMLElement} */ (document.getElementById(`pictures-${name}`));

/** @type {string[]} */
let selected = [];
/** @type {((pictures: string[]) => void) | undefined} */
let onComplete;

/** @param {string[]} pictures */
function select(pictures) {
  selected = pictures;
  say(part("dots"), "●".repeat(selected.length) + "○".repeat(LENGTH - selected.length));
  say(part("count"), t("join.selected", { count: selected.length }));
}

/** @param {string} picture */
function press(picture) {
  if (!onComplete) return;
  const isRepeated = selected.includes(picture);
  say(part("problem"), isRepeated ? t("join.repeated") : "");
  if (!isRepeated) select([...selected, picture]);
  if (selected.length < LENGTH) return;
  const [complete, pictures] = [onComplete, selected];
  forgetPictures();
  complete(pictures);
}

/**
 * @param {string} title
 * @param {string} hint
 * @param {string} problem
 * @param {(pictures: string[]) => void} complete
 */
function ask(title, hint, problem, complete) {
  select([]);
  onComplete = complete;
  say(part("title"), title);
  say(part("hint"), hint);
  say(part("problem"), problem);
  // A focused button would give away the last picture.
  part("title").focus();
}

/** Discards what has been selected so far. */
export function forgetPictures() {
  selected = [];
  onComplete = undefined;
}

/**
 * Asks a returning pupil for their pictures.
 * @param {string} name
 * @param {string} problem
 * @param {(pictures: string[]) => void} complete
 */
export function enterPictures(name, problem, complete) {
  ask(t("join.enter", { name }), t("join.enter_hint"), problem, complete);
}

/**
 * Asks for new pictures twice, which helps the pupil to remember them.
 * @param {string} name
 * @param {string} problem
 * @param {(pictures: string[]) => void} complete
 */
export function choosePictures(name, problem, complete) {
  ask(t("join.choose", { name }), t("join.choose_hint"), problem, (first) => {
    ask(t("join.confirm"), t("join.confirm_hint"), "", (second) => {
      if (first.join() === second.join()) complete(first);
      else choosePictures(name, t("join.mismatch"), complete);
    });
  });
}

// The order is random, so that neither a neighbour nor the marks on a screen reveal the pictures by their positions.
const shuffled = PICTURES.map((picture) => ({ picture, rank: Math.random() })).sort((a, b) => a.rank - b.rank);
part("grid").append(
  ...shuffled.map(({ picture: [id, label] }) =>
    h("button", { type: "button", "data-picture": id, onclick: () => press(id) }, draw(id), label),
  ),
);
part("clear").addEventListener("click", () => select([]));
