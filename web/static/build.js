// Has the bramble build an image from files of this device, and shows the log line by line.

import { h, say, set } from "./dom.js";
import { send } from "./api.js";
import { bytes } from "./format.js";
import { translateFields } from "./messages.js";
import { append, linesOf } from "./logs.js";
import { tar } from "./tar.js";
import { t } from "./texts.js";

/** The longest request that a bramble takes. */
const MOST_BYTES = 64 << 20;

/** The request for `image`, made of the files in a folder and of a Dockerfile, of which one may be missing. */
function request(image, folder, dockerfile) {
  const own = dockerfile ? [["context/Dockerfile", dockerfile]] : [];
  const inFolder = (file) => file.webkitRelativePath.slice(file.webkitRelativePath.indexOf("/") + 1);
  const others = [...folder].map((file) => [`context/${inFolder(file)}`, file]).filter(([path]) => path !== own[0]?.[0]);
  return tar([["com.openfaas.docker.config", new Blob([JSON.stringify({ image })])], ...own, ...others]);
}

/** Answers what the bramble says at the end; `show` gets the lines of the log. */
async function follow(answer, show) {
  for await (const text of linesOf(answer.body)) {
    const result = JSON.parse(text);
    show(result.log ?? []);
    if (result.status !== "in_progress") return translateFields(result);
  }
  return { error: t("build.interrupted") };
}

/** Makes `form` build; `built` is called after each image. */
export function buildForm(form, { state, problem, log }, built) {
  const button = form.querySelector("button");
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (button.hasAttribute("aria-busy")) return;
    const { image, folder, dockerfile } = form.elements;
    const archive = request(image.value, folder.files, dockerfile.files[0]);
    say(state, "");
    say(problem, "");
    if (!folder.files.length && !dockerfile.files.length) {
      say(problem, t("build.choose"));
      return;
    }
    if (archive.size > MOST_BYTES) {
      say(problem, t("build.too_large", { size: bytes(archive.size), most: bytes(MOST_BYTES) }));
      return;
    }
    set(button, "aria-busy", true);
    say(state, t("build.sending", { size: bytes(archive.size) }));
    try {
      const answer = await send("POST", "/build", archive, "application/x-ndjson");
      say(state, t("build.building"));
      log.replaceChildren();
      log.hidden = false;
      const result = await follow(answer, (lines) => append(log, lines.map((line) => h("div", { class: "logline" }, line))));
      say(state, "");
      if (result.status === "success") {
        state.replaceChildren(t("build.built", { name: result.image }), " ", h("a", { class: "button", href: `/ui/deploy?image=${encodeURIComponent(result.image)}` }, t("build.deploy")));
        built();
      } else {
        say(problem, t("build.failed", { reason: result.error }));
      }
    } catch (error) {
      say(state, "");
      say(problem, error instanceof TypeError ? t("build.lost") : error.message);
    } finally {
      set(button, "aria-busy", null);
    }
  });
}
