// The drawings and charts of a run. They are shown only as images with data URLs, in which an SVG cannot act as the portal.

import { h } from "../dom.js";
import { t } from "../texts.js";
import { holdButton } from "./hold.js";

/** @typedef {(event: object) => void} Send */

const EXTENSIONS = new Map([["image/svg+xml", "svg"], ["image/png", "png"], ["image/jpeg", "jpg"], ["image/gif", "gif"], ["image/webp", "webp"]]);
/** A little more than 2 MiB, in Base64. */
const MAX_LENGTH = 3_000_000;
const MAX_PICTURES = 12;
/** The keys that get buttons, since a tablet has no arrow keys. */
const KEYS = [["ArrowLeft", "←"], ["ArrowUp", "↑"], ["ArrowDown", "↓"], ["ArrowRight", "→"], [" ", t("console.space")]];

/**
 * Sends the keys and clicks on a picture to the program, until `signal` is aborted.
 * @param {HTMLImageElement} image
 * @param {Send} send
 * @param {AbortSignal} signal
 */
function listen(image, send, signal) {
  const held = new Set();
  /** @param {string} key @param {boolean} down */
  function press(key, down) {
    if (down ? held.add(key) : held.delete(key)) send({ type: "key", key, down });
  }
  image.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || /^(Tab|F\d+)$/.test(event.key)) return;
    event.preventDefault();
    press(event.key, true);
  }, { signal });
  image.addEventListener("keyup", ({ key }) => press(key, false), { signal });
  image.addEventListener("blur", () => held.forEach((key) => press(key, false)), { signal });
  image.addEventListener("click", ({ offsetX, offsetY }) => send({ type: "click", x: offsetX / image.width, y: offsetY / image.height }), { signal });
  image.tabIndex = 0;
  const pad = h("div", { class: "key-pad", role: "group", "aria-label": t("console.keys") }, KEYS.map(([key, label]) => holdButton(label, (down) => press(key, down))));
  image.after(pad);
  signal.addEventListener("abort", () => pad.remove());
}

/**
 * Returns a function that shows a `picture` event in `place`, and ignores an invalid one.
 * @param {HTMLElement} place
 * @param {{ name: string, send: Send, ended: AbortSignal, listening(image: HTMLElement): void }} run
 */
export function pictures(place, { name, send, ended, listening }) {
  /** @type {Map<string, { figure: HTMLElement, image: HTMLImageElement, link: HTMLAnchorElement, data: string, next: number }>} */
  const all = new Map();

  /** @param {string} id */
  function create(id) {
    const [image, link] = [h("img", { class: "picture", alt: t("console.picture"), draggable: "false" }), h("a", null, t("answer.download"))];
    const picture = { figure: h("figure", null, image, link), image, link, data: "", next: 0 };
    const [[oldest, { figure }]] = all.set(id, picture);
    if (all.size > MAX_PICTURES && all.delete(oldest)) figure.remove();
    return picture;
  }

  return (/** @type {Record<string, any>} */ { id, media, data, part = 0, more, listens }) => {
    if (typeof id !== "string" || !EXTENSIONS.has(media) || typeof data !== "string" || /[^A-Za-z0-9+/=]/.test(data)) return;
    const picture = all.get(id) ?? create(id);
    if (part === 0) Object.assign(picture, { data: "", next: 0 });
    if (part !== picture.next || picture.data.length + data.length > MAX_LENGTH) return;
    picture.data += data;
    picture.next += 1;
    if (more) return;
    const { figure, image, link } = picture;
    image.src = link.href = `data:${media};base64,${picture.data}`;
    link.download = `${name}.${EXTENSIONS.get(media)}`;
    if (!figure.parentNode) place.append(figure);
    if (listens && image.tabIndex < 0) {
      listen(image, send, ended);
      listening(image);
    }
  };
}
