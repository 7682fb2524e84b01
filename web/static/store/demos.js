// The store's demos, which are Python functions with packages instead of images.

import { HOME, get } from "../api.js";
import { t } from "../texts.js";

/** The architectures for which the demos' packages have wheels. */
const ARCHITECTURES = ["arm64", "amd64"];

/** The demos, in the form of the store's other entries. `packages` names what they download. */
export const DEMOS = [
  {
    name: "text-to-speech",
    category: "text",
    title: t("store.speech_title"),
    description: t("store.speech"),
    packages: "espeakng-loader, lameenc",
  },
  {
    name: "blur-faces",
    category: "pictures",
    title: t("store.faces_title"),
    description: t("store.faces"),
    packages: "opencv-python-headless",
  },
].map((demo) => ({ ...demo, icon: new URL(`icons/${demo.name}.svg`, import.meta.url).href }));

/**
 * @param {string} name
 * @returns {Promise<{ deployment: object, example: object }>}
 */
const details = async (name) => (await get("/ui/demos.json"))[name];

/**
 * Returns the demo that a function was deployed from, with its example request.
 * @param {{ name: string, image: string }} fn
 */
export async function demoOf({ name, image }) {
  const demo = DEMOS.find((entry) => entry.name === name && image.startsWith("bramble/python"));
  return demo && { ...demo, example: (await details(name)).example };
}

/**
 * Returns the constraints that keep a demo on 64-bit Pis, or null if the bramble has none.
 * @param {{ platform: string }[]} nodes
 */
export function constraintsFor(nodes) {
  const present = nodes.map(({ platform }) => platform.split("/")[1] ?? "");
  if (present.every((architecture) => ARCHITECTURES.includes(architecture))) return [];
  const suitable = ARCHITECTURES.find((architecture) => present.includes(architecture));
  return suitable ? [`arch=${suitable}`] : null;
}

/**
 * @param {string} name
 * @param {string[]} constraints
 */
export async function demoDeployment(name, constraints) {
  return { ...(await details(name)).deployment, service: name, namespace: HOME, constraints };
}
