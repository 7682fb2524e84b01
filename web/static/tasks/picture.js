// Shows the pictures in a task's instructions, and enlarges one when it is selected.

import { send } from "../api.js";
import { h } from "../dom.js";
import { t } from "../texts.js";
import { apiOf } from "./page.js";

/** @typedef {{ file: string, media_type: string, sha256: string }} Picture */

const RETRY_MS = 5000;

/** The pictures by hash, so that new instructions do not fetch them again. @type {Map<string, Blob>} */
const fetched = new Map();

/**
 * An SVG runs no scripts in an `img`. Its address is revoked after loading, so that it cannot be opened as a page.
 * @param {Blob} content
 * @param {string} alt
 * @returns {Promise<HTMLElement | undefined>} Nothing if the file is damaged.
 */
function load(content, alt) {
  const src = URL.createObjectURL(content);
  const loading = new Promise((resolve) => {
    const image = h("img", { src, alt, onload: () => resolve(image), onerror: () => resolve(undefined) });
  });
  return loading.finally(() => URL.revokeObjectURL(src));
}

/** @type {(content: Blob, description: string) => Promise<void>} */
async function enlarge(content, description) {
  const dialog = h(
    "dialog",
    { id: "large-picture", class: "card", "aria-label": description },
    await load(content, description),
    h("button", { type: "button" }, t("data_files.close")),
  );
  dialog.addEventListener("click", () => dialog.close());
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}

/**
 * Replaces the description in `place` with the picture. The description stays until the picture has loaded.
 * @param {import("./page.js").Fn} fn
 * @param {Picture} picture
 * @param {HTMLElement} place
 */
export async function showPicture(fn, picture, place) {
  const { file, media_type: type, sha256 } = picture;
  const description = place.textContent || file;
  try {
    const address = `${apiOf(fn)}/task/pictures/${encodeURIComponent(file)}`;
    const content = fetched.get(sha256) ?? new Blob([await (await send("GET", address)).blob()], { type });
    fetched.set(sha256, content);
    const image = await load(content, description);
    // An SVG that has only proportions would shrink to nothing inside a button.
    if (type === "image/svg+xml" && !/<svg[^>]*\swidth=["'][\d.]+[a-z]*["']/.test(await content.text()))
      image?.classList.add("unsized");
    const button = { type: "button", title: t("task.enlarge"), onclick: () => enlarge(content, description) };
    if (image) place.replaceChildren(place.closest("a") ? image : h("button", button, image));
    else place.replaceChildren(t("task.picture_damaged", { description }));
  } catch {
    setTimeout(() => place.isConnected && showPicture(fn, picture, place), RETRY_MS);
  }
}
