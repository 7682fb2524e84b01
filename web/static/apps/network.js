// The forms for an app's access to networks.

import { send } from "../api.js";
import { say } from "../dom.js";
import { byId, submits } from "./view.js";

/**
 * Sets up the form that closes unwanted access, and returns the function that updates it.
 * @param {string} path
 * @param {() => Promise<unknown>} refresh
 * @returns {(app: import("./model.js").App) => void}
 */
export function exposureForm(path, refresh) {
  submits(byId("exposure"), async () => {
    await send("POST", `${path}/close`);
    await refresh();
  });
  return ({ exposure }) => {
    byId("exposure").hidden = !exposure;
    say(byId("exposure-text"), exposure?.text ?? "");
  };
}
