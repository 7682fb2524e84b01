// The editor's control for `handler_template`, which selects how a function receives requests and how its results are sent.

import { $, h, notify } from "./dom.js";
import { get, send } from "./api.js";
import { attempt } from "./form.js";
import { t } from "./texts.js";

/**
 * The OpenFaaS templates that each runtime is compatible with.
 * @type {Record<string, string[]>}
 */
const TEMPLATES = { python: ["python3-http", "python3-flask", "python3"], javascript: ["node22", "node"] };

const POLL_MS = 500;
const MAX_POLLS = 60;

/** The start of a PNG, JPEG, GIF or SVG image, with one character per byte. */
const PICTURE = /^(\x89PNG|\xff\xd8\xff|GIF8[79]a|\s*(<\?xml[^]*)?<svg[\s>])/;
const PAGE = /^\s*<(!doctype html|html|head|body|h[1-6]|p|div|span|a|b|i|ul|ol|table|form|img|button|canvas|style|script|main|section|pre)[\s>]/i;

/**
 * Runs the control for an existing function.
 * @param {{ name: string, namespace: string }} fn
 * @param {string} runtime
 * @param {boolean} locked Whether the user may only view the function.
 */
export function handlerStyle({ name, namespace }, runtime, locked) {
  const path = `/api/v1/functions/${encodeURIComponent(namespace)}/${encodeURIComponent(name)}`;
  const select = /** @type {HTMLSelectElement} */ ($("style"));
  select.replaceChildren(
    h("option", { value: "bramble" }, t("code.style_bramble")),
    ...(TEMPLATES[runtime] ?? []).map((value) => h("option", { value }, t("code.style_template", { template: value }))));
  select.disabled = locked;

  async function load() {
    select.value = (await get(path)).envVars?.handler_template || "bramble";
    $("style-field")?.removeAttribute("hidden");
  }

  /** @param {string} value */
  async function redeploy(value) {
    const before = await get(path);
    if ((before.envVars?.handler_template || "bramble") === value) return;
    await send("PATCH", path, { envVars: { handler_template: value } });
    // The old replicas serve calls until they are replaced.
    /** @type {(placement: { replica: string, phase: string }) => boolean} */
    const isOld = ({ replica, phase }) => phase === "ready" && before.placements.some((/** @type {{ replica: string }} */ old) => old.replica === replica);
    for (let polls = 0; polls < MAX_POLLS; polls += 1) {
      const { placements, fallback } = await get(path);
      // They stay if the code cannot be loaded in this style, and Run then shows why.
      if (fallback || !placements.some(isOld)) break;
      await new Promise((resolve) => { setTimeout(resolve, POLL_MS); });
    }
    notify(t("code.style_changed"));
  }

  let pending = load().catch(() => {});
  /** @param {string} value */
  function change(value) {
    select.value = value;
    const last = pending.then(async () => {
      // The arrow keys select every option on the way, and only the last one is deployed.
      if (pending === last) await attempt(() => redeploy(value));
      if (pending === last) await load().catch(() => {});
    });
    pending = last;
  }
  select.addEventListener("change", () => change(select.value));

  return {
    /** Resolves when the selected style is in effect. */
    settled: () => pending,

    /**
     * Returns a hint if a response looks like a picture or a page but was not sent as one.
     * @param {Response} response
     * @param {Blob} body
     */
    async hint(response, body) {
      const isUntyped = /^(text\/plain|application\/octet-stream|$)/i.test(response.headers.get("content-type") ?? "");
      const start = String.fromCharCode(...new Uint8Array(await body.slice(0, 512).arrayBuffer()));
      const isPicture = PICTURE.test(start);
      if (!response.ok || !isUntyped || !(isPicture || PAGE.test(start))) return null;
      return h("p", { id: "untyped", class: "line untyped" }, isPicture ? t("code.looks_like_picture") : t("code.looks_like_page"), !locked && ` ${t("code.set_type")}`);
    },
  };
}
