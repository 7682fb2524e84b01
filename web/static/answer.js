// A function's answer, shown so that it can do nothing: text as text, pictures and sounds by their bytes. HTML is
// shown in a sandboxed frame (see preview.js), and as its text.

import { h } from "./dom.js";
import { failureHeading, failureOf, failureView } from "./failure.js";
import { indentJson } from "./indent-json.js";
import { translate } from "./messages.js";
import { bytes, milliseconds, pageOfPi } from "./format.js";
import { preview } from "./preview.js";
import { LANGUAGE, parts, t } from "./texts.js";

/** Most of a text that is shown; the rest is there to download. */
const SHOWN_CHARACTERS = 100_000;

/** Most that is kept of an answer, in bytes: phones have little memory. */
const MOST_BYTES = 64 << 20;

/** Characters of a line that a phone shows in letters of the usual size. */
const BROAD = /^.{33}/m;

const SVG = "image/svg+xml";

const PICTURES = ["image/png", "image/jpeg", "image/gif", "image/webp", "image/bmp", "image/avif", SVG];

/** Reads a body up to MOST_BYTES; answers the bytes, and whether that is all of it. */
export async function collect(body) {
  const pieces = [];
  let size = 0;
  const reader = body?.getReader();
  for (;;) {
    const { done, value } = reader ? await reader.read() : { done: true };
    if (done) return { blob: new Blob(pieces), size, whole: true };
    pieces.push(value);
    size += value.length;
    if (size >= MOST_BYTES) {
      await reader.cancel();
      return { blob: new Blob(pieces), size, whole: false };
    }
  }
}

function textual(type, essence) {
  return /^text\//.test(essence) || /[/+](json|xml|x-ndjson|javascript|yaml|x-yaml|toml|x-www-form-urlencoded)$/.test(essence) || type === "";
}

/** The text of these bytes, or null where they are none. */
async function decoded(blob) {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(await blob.arrayBuffer());
  } catch {
    return null;
  }
}

/** Several lines may be a drawing or a table, and keep their shape; one line, or an error, is wrapped so that its end is read. */
function cut(text, isError) {
  const start = text.slice(0, SHOWN_CHARACTERS);
  const isShaped = !isError && start.trim().includes("\n");
  const looks = isShaped ? (BROAD.test(start) ? "shaped broad" : "shaped") : null;
  const pre = h("pre", { class: looks, tabindex: 0, role: "group", "aria-label": t("answer.text_label") }, start);
  if (text.length <= SHOWN_CHARACTERS) return [pre];
  return [pre, h("p", { class: "faint" }, t("answer.cut", { count: SHOWN_CHARACTERS }))];
}

/** Two ways to look at one thing. */
function either(first, one, second, other) {
  const buttons = [first, second].map((title, place) => h("button", { type: "button", "aria-pressed": String(place === 0) }, title));
  const views = [h("div", null, one), h("div", { hidden: true }, other)];
  buttons.forEach((button, place) => button.addEventListener("click", () => {
    buttons.forEach((each, at) => each.setAttribute("aria-pressed", String(at === place)));
    views.forEach((view, at) => { view.hidden = at !== place; });
  }));
  return [h("div", { class: "chips", role: "group", "aria-label": t("answer.view") }, buttons), ...views];
}

/** A data URL for an SVG image. Opened in a tab, the image can run scripts, and a blob URL would give them the portal's origin. */
function svgAddress(blob) {
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve(reader.result);
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(new Blob([blob], { type: SVG }));
  });
}

async function shown(blob, { type, address, page, isError, messageId }) {
  const essence = type.split(";")[0].trim().toLowerCase();
  if (blob.size === 0) return [h("p", { class: "faint" }, t("answer.empty"))];
  if (PICTURES.includes(essence)) return [h("img", { class: "picture", src: essence === SVG ? await svgAddress(blob) : address, alt: t("answer.picture") })];
  if (essence.startsWith("audio/")) return [h("audio", { controls: true, src: address })];
  if (essence.startsWith("video/")) return [h("video", { controls: true, src: address })];
  const text = await decoded(blob);
  if (text === null || (!textual(type, essence) && /[\0-\x08]/.test(text))) return [h("p", { class: "faint" }, t("answer.not_text", { type: essence || "?" }))];
  if (page && (essence === "text/html" || essence === "application/xhtml+xml")) {
    return either(t("answer.preview"), preview(text, page), t("answer.text"), cut(text, isError));
  }
  const neat = essence.endsWith("json") || /^\s*[[{]/.test(text) ? indentJson(text, SHOWN_CHARACTERS) : null;
  if (neat !== null && neat !== text.trim()) return either(t("answer.formatted"), cut(neat, isError), t("answer.as_sent"), cut(text, isError));
  return cut(await translate(text, messageId), isError);
}

/** The look of a status. */
const kind = (code) => (code < 300 ? "good" : code < 400 ? "rest" : code < 500 ? "warn" : "bad");

const statusLine = ({ status, statusText }) => `${status} ${statusText}`.trim();

/** A file's name for an answer of this type; the function's label may say how it ends. */
function fileName(name, type, ending) {
  if (/^[a-z0-9]{1,8}$/i.test(ending ?? "")) return `${name}.${ending}`;
  const essence = type.split(";")[0].trim().toLowerCase();
  const known = { "text/plain": "txt", "text/html": "html", "image/jpeg": "jpg", "image/svg+xml": "svg", "audio/wav": "wav", "audio/x-wav": "wav", "application/octet-stream": "bin" };
  const [, guess = ""] = essence.split("/");
  return `${name}.${known[essence] ?? (/^[a-z0-9]{2,5}$/.test(guess) ? guess : "bin")}`;
}

/** The status, size and headers of a response, folded away. */
function httpDetails({ answer, body, page }) {
  const rows = [
    page && [t("answer.request"), `${page.method} ${location.origin}${page.open}`],
    [t("answer.status"), statusLine(answer)],
    [t("answer.size"), bytes(body.size)],
    // The timeline and the error already give a pupil these, without an operator's terms.
    ...[...answer.headers].filter(([name]) => !("pupil" in document.body.dataset && /^server-timing$|-i18n$/.test(name))),
  ];
  return h("details", { class: "http" }, h("summary", null, t("answer.http")),
    h("table", null, h("tbody", null, rows.filter(Boolean).map(([key, value]) => h("tr", null, h("th", { scope: "row" }, key), h("td", null, value))))));
}

/**
 * Shows an answer below `parent`. For a function, `page` has the request's method and the options of `preview`, including the address
 * that the link opens; other answers are headed by their HTTP status. An earlier answer has its time in `at`, and no `body.blob` if it
 * was too large to keep. Returns a function that frees its memory.
 */
export async function showAnswer(parent, { name, ending, answer, body, took, page, at, timeline }) {
  const type = answer.headers.get("content-type") ?? "";
  // A blob URL has the portal's origin, so only plain media types are kept: no lists of types, and no XML such as SVG.
  const media = /^(image|audio|video)\/[\w.-]+(?=\s*(;|$))/i.exec(type);
  const blob = new Blob([body.blob ?? ""], { type: media?.[0] ?? "application/octet-stream" });
  const address = URL.createObjectURL(blob);
  const node = answer.headers.get("x-bramble-node");
  const failure = page && await failureOf(answer, body.blob);
  const heading = failure ? failureHeading(failure, page.fn) : page && answer.status < 300 ? t("answer.done") : statusLine(answer);
  // A function that responds with its own error page or JSON keeps that format.
  const content = failure && /^(text\/plain|$)/i.test(type) ? failureView(failure, page.fn)
    : body.blob ? await shown(blob, { type, address, page, isError: answer.status >= 400, messageId: node ? null : answer.headers.get("x-bramble-i18n") }) : h("p", { class: "faint" }, t("answer.not_kept"));
  parent.replaceChildren(...[
    h("p", { class: "result", role: "status" },
      h("span", { class: `status ${failure ? "bad" : kind(answer.status)}` }, h("span", null, heading)),
      h("span", { class: "faint" }, h("span", { class: "took" }, milliseconds(took)), " ",
        node && parts("answer.by", { node: h("a", { class: "node", href: pageOfPi(node) }, node) }))),
    at && h("p", { class: "hint" }, t("answer.earlier", { time: new Date(at).toLocaleString(LANGUAGE) })),
    body.blob && !body.whole && h("p", { class: "problem" }, t("answer.too_large", { most: bytes(MOST_BYTES) })),
    h("div", { class: "content" }, content),
    h("p", { class: "line after" },
      page && h("a", { id: "open", href: page.open, target: "_blank", rel: "noopener noreferrer", hidden: Boolean(failure) }, t("answer.open")),
      body.blob && h("a", { href: address, download: fileName(name, type, ending), hidden: Boolean(failure) && body.size < SHOWN_CHARACTERS }, t("answer.download"))),
    timeline,
    httpDetails({ answer, body, page }),
  ].filter(Boolean));
  return () => URL.revokeObjectURL(address);
}
