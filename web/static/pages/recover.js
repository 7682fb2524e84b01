// Recovers a bramble that has lost its quorum, and leads on to replacing the lost Pis.

import { Refusal, get, json, send } from "../api.js";
import { byId, poll, submits } from "../apps/view.js";
import { h, say, sayWithCode } from "../dom.js";
import { t } from "../texts.js";

const PATH = "/api/v1/recover";
/** How long the recovered controller may take to become the leader. */
const RECOVERY_MS = 90_000;
/** How long the new leader may take to record that the lost Pis are down. */
const SETTLE_MS = 10_000;

const credentials = byId("credentials");
/** The id of the visible step. */
let step = "";
let requestedAt = 0;
let leaderlessAt = 0;
/** @type {string[]} */
let missing = [];

/** @param {string} next */
function show(next) {
  if (next === step) return;
  byId(next).hidden = false;
  if (step) {
    byId(step).hidden = true;
    byId(next).querySelector("h2").focus();
  }
  step = next;
}

/**
 * Sends a request with the typed password, which takes precedence over any session.
 * @param {string} method
 * @param {string} path
 * @param {object} [body]
 */
async function sendAsAdmin(method, path, body) {
  const { user, password } = credentials.elements;
  const bytes = new TextEncoder().encode(`${user.value}:${password.value}`);
  try {
    return await send(method, path, body, "application/json", { authorization: `Basic ${btoa(String.fromCharCode(...bytes))}` });
  } catch (error) {
    throw error instanceof Refusal && error.status === 401 ? new Refusal(401, t("door.wrong")) : error;
  }
}

/** Returns a link to this page on another Pi. @param {{ name: string, address: string }} pi */
function linkTo({ name, address }) {
  return h("a", { class: "button", href: `http://${address}${location.pathname}` }, t("recover.continue_on", { name }));
}

/** Asks whether a recovery is possible here, and shows either the confirmation or the obstacle. */
async function check() {
  const result = await json(await sendAsAdmin("GET", PATH));
  const { bramble, node, refusal, newest } = result;
  ({ missing } = result);
  sayWithCode(byId("refusal"), refusal?.text ?? "");
  byId("newest").hidden = !newest;
  byId("newest").replaceChildren(newest ? linkTo(newest) : "");
  say(byId("source"), t("recover.source", { node }));
  say(byId("missing"), t("alone.missing", { names: missing.join(", ") })).hidden = !missing.length;
  say(byId("name"), bramble);
  show(refusal ? "credentials" : "confirm");
}

/**
 * Returns a button that signs in with the typed password and opens a page.
 * @param {string} label
 * @param {string} page
 * @param {boolean} isPrimary
 */
function signInButton(label, page, isPrimary) {
  function onclick() {
    // The sign-in form expects the page without a reverse proxy's base path.
    credentials.elements.to.value = page.replace(/^.*?(?=\/ui\/)/, "");
    credentials.submit();
  }
  return h("button", { type: "button", class: isPrimary ? "primary" : null, onclick }, label);
}

/** Offers to replace the lost Pis, once the new leader knows that they are down or have a failed card. */
async function finish() {
  /** @type {{ name: string, phase: string, problems?: { code: string }[] }[]} */
  const nodes = await json(await sendAsAdmin("GET", "/api/v1/nodes"));
  const lost = nodes.filter(({ phase, problems }) => phase === "down" || problems?.some(({ code }) => code === "card-read-only")).map(({ name }) => name);
  const isIncomplete = !lost.length || missing.some((name) => !lost.includes(name));
  if (isIncomplete && performance.now() - leaderlessAt < SETTLE_MS) return;
  byId("replace-next").hidden = !lost.length;
  byId("next").replaceChildren(
    ...lost.map((name, index) => signInButton(t("recover.replace", { name }), `/ui/replace?node=${encodeURIComponent(name)}`, index === 0)),
    signInButton(t("recover.open_portal"), "/ui/", !lost.length),
  );
  show("done");
}

submits(credentials, check);

submits(byId("confirm"), async () => {
  try {
    await sendAsAdmin("POST", PATH, { bramble: byId("confirm").elements.bramble.value.trim() });
  } catch (error) {
    // Another Pi may have returned since the check.
    if (error instanceof Refusal && error.status === 409) await check();
    if (step === "confirm") throw error;
    return;
  }
  requestedAt = leaderlessAt = performance.now();
  show("working");
});

poll(async () => {
  if (step === "done") return;
  try {
    await get("/api/v1/leader");
    if (step === "working") await finish();
    else show("healthy");
  } catch (error) {
    leaderlessAt = performance.now();
    const hasFailed = step === "working" && leaderlessAt - requestedAt > RECOVERY_MS;
    if (hasFailed) say(byId("refusal"), t("recover.failed"));
    if (hasFailed || !step || step === "healthy") show("credentials");
    throw error;
  }
}, byId("status"));
