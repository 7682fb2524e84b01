// Shows the error of the call that the page's address names. A browser tab that has called a failing function links here.

import { send } from "./api.js";
import { h } from "./dom.js";
import { failureHeading, failureOf, failureView } from "./failure.js";
import { t } from "./texts.js";

/**
 * Fills `place` with the error of the call in the address, if there is one.
 * @param {HTMLElement} place
 * @param {{ name: string, namespace: string }} fn
 * @param {string} path The function's path in the API.
 */
export async function showCallError(place, fn, path) {
  const id = new URLSearchParams(location.search).get("call");
  if (!id) return;
  const call = h("p", { class: "faint" }, t("function.call_id", { id }));
  try {
    const { status, headers, text } = await (await send("GET", `${path}/errors/${encodeURIComponent(id)}`)).json();
    const head = {
      status,
      headers: new Headers(Object.entries(headers).filter(([, value]) => /^[ -ÿ]*$/.test(value))),
    };
    const failure = (await failureOf(head, new Blob([text]))) ?? { title: t("answer.failed"), text };
    place.replaceChildren(h("h2", null, failureHeading(failure, fn)), failureView(failure, fn), call);
  } catch (error) {
    place.replaceChildren(h("p", null, error instanceof Error ? error.message : String(error)), call);
  }
  place.hidden = false;
}
