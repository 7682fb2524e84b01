// Previews an HTML response in a sandboxed frame that has no access to the portal.
//
// A `srcdoc` frame would inherit the portal's content security policy, which blocks styles and scripts. The frame therefore loads
// `/ui/preview` (see `templates/preview.js`), which has its own policy and receives the response in a message.

import { h } from "./dom.js";
import { get } from "./api.js";
import { t } from "./texts.js";

/** @typedef {{ method: "GET" | "POST", path: string, body: string }} Submission */

/** Never add `allow-same-origin` or `allow-top-navigation`. */
const SANDBOX = "allow-forms allow-modals allow-scripts";

/**
 * Handles the messages of the current preview.
 * @type {(event: MessageEvent) => void}
 */
let receive = () => {};
addEventListener("message", (event) => receive(event));

/**
 * Returns the user who last saved the function's code, or null if it runs an image.
 * @param {{ name: string, namespace: string }} fn
 * @returns {Promise<string | null>}
 */
async function authorOf({ name, namespace }) {
  const path = `/api/v1/functions/${encodeURIComponent(namespace)}/${encodeURIComponent(name)}`;
  const { source } = await get(path);
  if (!source) return null;
  const [{ by }] = (await get(`${path}/source`)).versions;
  // A pupil's account has the name of their namespace.
  if (by !== namespace) return by;
  const { pupil } = await get(`/api/v1/namespaces/${encodeURIComponent(namespace)}`);
  return pupil?.name ?? by;
}

/**
 * Checks a form that the frame reports. The page can send any message, so only calls to its own function are accepted.
 * @param {{ method?: unknown, url?: unknown, body?: unknown }} form
 * @param {string} base
 * @returns {Submission | null}
 */
function submissionOf({ method, url, body }, base) {
  const start = location.origin + base;
  if ((method !== "GET" && method !== "POST") || typeof url !== "string" || typeof body !== "string" || !url.startsWith(start)) return null;
  const { pathname, search } = new URL(url);
  return `${pathname}/`.startsWith(`${base}/`) ? { method, path: pathname.slice(base.length) + search, body } : null;
}

/**
 * Returns the elements of a preview.
 * @param {string} html
 * @param {object} options
 * @param {{ name: string, namespace: string }} options.fn
 * @param {string} options.base The function's path.
 * @param {string} options.open The path and query of the request.
 * @param {(form: Submission) => void} options.submit Calls the function with a form that the user has submitted.
 */
export function preview(html, { fn, base, open, submit }) {
  const address = new URL(open, location.href);
  const name = base.replace("/function/", "");
  const label = h("p", { class: "author" }, t("answer.page_from", { name }));
  const note = h("p", { class: "hint", role: "status" });
  const frame = h("iframe", { sandbox: SANDBOX, src: `/ui/preview${address.search}`, title: t("answer.preview_label"), referrerpolicy: "no-referrer" });
  authorOf(fn).then((author) => {
    if (author) label.textContent = t("answer.page_by", { author, name });
  }, () => {});

  let isSent = false;
  receive = ({ source, data }) => {
    if (!source || source !== frame.contentWindow) return;
    if (data?.kind === "ready") {
      // A page that reloads itself gets a new response from the function.
      frame.contentWindow.postMessage({ address: address.href, base, html: isSent ? null : html }, "*");
      isSent = true;
    } else if (data?.kind === "blocked") {
      note.textContent = t("answer.preview_blocked");
    } else if (data?.kind === "submit" && document.activeElement === frame && navigator.userActivation?.isActive) {
      const form = submissionOf(data, base);
      if (form) submit(form);
    }
  };
  return [h("div", { class: "preview" }, label, frame), note];
}
