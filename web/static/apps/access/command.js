// Runs one command in a service's container.

import { Refusal, accepted, request } from "../../api.js";
import { say } from "../../dom.js";
import { showOutput } from "../../stream.js";
import { t } from "../../texts.js";
import { byId, draw, submits } from "../view.js";

/** Some images have no shell, so a line that consists of plain words runs without one. @param {string} line */
const argumentsOf = (line) => (/^[\w./-]+( [\w./:=,@+ -]*)?$/.test(line) ? line.split(/ +/) : ["sh", "-c", line]);

/** @param {string} path */
export function commandForm(path) {
  const [form, output, state, stop] = ["command", "command-output", "command-state", "command-stop"].map(byId);
  const { service, line } = form.elements;
  let running = new AbortController();

  async function run() {
    const body = JSON.stringify({ service: service.value, command: argumentsOf(line.value.trim()) });
    const options = { method: "POST", body, headers: { "content-type": "application/json" }, signal: running.signal };
    const response = await request(`${path}/exec`, options).catch(() => {
      throw new Refusal(0, t("frame.no_answer"));
    });
    await accepted(response);
    output.hidden = false;
    say(state, t("app_access.exited", { code: String(await showOutput(response, output)) }));
  }

  stop.addEventListener("click", () => running.abort());
  submits(form, async () => {
    running = new AbortController();
    stop.hidden = false;
    say(state, t("app_access.running"));
    try {
      await run();
    } catch (error) {
      say(state, running.signal.aborted ? t("app_access.stopped") : "");
      if (!running.signal.aborted) throw error;
    } finally {
      stop.hidden = true;
    }
  });
  return (/** @type {import("../model.js").App} */ { services }) => draw(service, services.map(({ name }) => name), (name) => new Option(name));
}
