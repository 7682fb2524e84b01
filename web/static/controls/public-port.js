// Shows a function's address on the public port, and lets an admin open or close that port.

import { $, h, say } from "../dom.js";
import { get, send } from "../api.js";
import { attempt, sends } from "../form.js";
import { sure } from "../sure.js";
import { parts, t } from "../texts.js";

const PATH = "/api/v1/gateway";

/**
 * Returns a function that shows the port's current state.
 * @param {{ name: string, namespace: string }} fn
 */
export function publicPort({ name, namespace }) {
  const [state, form, close] = ["port-state", "port-form", "port-close"].map((id) => /** @type {HTMLElement} */ ($(id)));

  async function show() {
    const { public_port: port } = await get(PATH);
    const address = h("code", null, `http://${location.hostname}:${port}/function/${name}.${namespace}`);
    if (port) state.replaceChildren(...parts("triggers.port_open", { address }));
    else say(state, t("triggers.port_closed"));
    state.classList.toggle("control-note", !port);
    form.hidden = Boolean(port);
    close.hidden = !port;
  }

  /** The API replaces all gateway settings at once. @param {number | undefined} port */
  async function setPort(port) {
    await send("PUT", PATH, { ...(await get(PATH)), public_port: port });
    await show();
    (port ? close : form.querySelector("input"))?.focus();
  }

  sends(form, (/** @type {{ port: HTMLInputElement }} */ { port }) => setPort(port.valueAsNumber));
  sure(close, t("triggers.close_port_sure"), () => attempt(() => setPort(undefined)));
  return () => attempt(show);
}
