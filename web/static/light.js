// A node's light: what it says, drawn by the code that drives real ones, and the button that has it say which board it is.

import { h, notify, say, set } from "./dom.js";
import { may, send } from "./api.js";
import { WORDS } from "./lights/words.js";
import { t } from "./texts.js";

/** The part of each drawing that is the LED with colours. */
const LED = "#svgView(viewBox(54,12,24,24))";

const isDark = ({ says, brightness }) => brightness === 0 && says !== "identify";

/** What a light says, in words. */
export const meaning = (light) => (isDark(light) ? t("pi.light_off") : WORDS[light.says] ?? light.says);

/** `{ element, update(node) }`. */
export function light() {
  let name;
  const picture = h("img", { alt: "", width: 20, height: 20 });
  const button = h("button", { type: "button", hidden: true, "data-changes": true }, t("pi.identify"));
  const element = h("span", { class: "light" }, picture, button);
  let identifies = false;
  button.addEventListener("click", async () => {
    try {
      await send("POST", `/api/v1/nodes/${encodeURIComponent(name)}/identify`, { seconds: identifies ? 0 : 60 });
      notify(identifies ? t("pi.stopped_blinking", { name }) : t("pi.will_blink", { name }));
    } catch (refusal) {
      notify(refusal.message, "bad");
    }
  });
  return {
    element,
    update(now) {
      name = now.name;
      const says = now.light?.says;
      identifies = says === "identify";
      picture.hidden = !says;
      if (says) {
        const { pathname } = new URL(`lights/${says}.svg`, import.meta.url);
        set(picture, "src", pathname + LED);
        const words = t("pi.light_meaning", { meaning: meaning(now.light) });
        set(picture, "title", words);
        set(picture, "alt", words);
        set(picture, "class", isDark(now.light) ? "dark" : null);
      }
      set(say(button, identifies ? t("pi.stop") : t("pi.identify")), "aria-label", identifies ? t("pi.stop_identifying", { name }) : t("pi.identify_pi", { name }));
      button.hidden = !says || !may("change_nodes");
    },
  };
}
