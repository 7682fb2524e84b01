// "Send traffic": this page calls a function at a steady rate. The calls come from outside the bramble, as real ones do, so they
// continue through a change of leader and end when the page is closed.

import { $, notify, say, set } from "./dom.js";
import { get, send } from "./api.js";
import { DEFAULT_NAMESPACE } from "./format.js";
import { markEntrance } from "./show-boards.js";
import { caption } from "./show-captions.js";
import { countUnanswered } from "./show-figures.js";
import { t } from "./texts.js";
import { traceHeaders } from "./timeline/call.js";
import { metricsOf } from "./timeline/server-timing.js";

/** The server knows this name and image, and shows only this function while it has traffic. */
const FUNCTION = {
  service: "busywork",
  namespace: DEFAULT_NAMESPACE,
  image: "bramble/primes:latest",
  requests: { memory: "32Mi" },
  readOnlyRootFilesystem: true,
  labels: { "com.openfaas.scale.max": "12", "com.openfaas.scale.zero": "true" },
};
/** A GET, because gateways may repeat those on another replica. */
const CALL = `/function/${FUNCTION.service}?below=50000`;
/** A browser has six connections per host, and the page needs two for its events and buttons. */
const MOST_IN_FLIGHT = 4;
const MINUTES = 5;
const TIMEOUT_MS = 15_000;
/** The time for every gateway to learn about a new function. */
const SETTLE_MS = 1000;

const button = /** @type {HTMLButtonElement} */ ($("make-load"));
const level = /** @type {HTMLSelectElement} */ ($("load-rate"));
let inFlight = 0;
let endsAt = 0;
/** Set while traffic is being sent. @type {ReturnType<typeof setInterval> | undefined} */
let timer;

/** Deploys the function unless it exists, so that a teacher's changes to its settings are kept. */
async function prepare() {
  /** @type {{ name: string, image: string }[]} */
  const all = await get(`/system/functions?namespace=${FUNCTION.namespace}`);
  const existing = all.find(({ name }) => name === FUNCTION.service);
  if (existing?.image === FUNCTION.image) return;
  if (existing) throw new Error(t("show.name_taken", { name: FUNCTION.service }));
  await send("POST", "/system/functions", FUNCTION);
  await new Promise((resolve) => { setTimeout(resolve, SETTLE_MS); });
}

/** Makes one call, or skips it if the bramble is not keeping up. */
async function call() {
  if (performance.now() >= endsAt) stop();
  if (!timer || inFlight >= MOST_IN_FLIGHT) return;
  inFlight += 1;
  try {
    const response = await fetch(CALL, { cache: "no-store", headers: traceHeaders(), signal: AbortSignal.timeout(TIMEOUT_MS) });
    const total = metricsOf(response.headers.get("server-timing") ?? "").find(({ name }) => name === "bramble-total");
    if (total) markEntrance(total.parameters.get("node"));
    await response.arrayBuffer();
  } catch {
    countUnanswered();
  } finally {
    inFlight -= 1;
  }
}

function run() {
  const count = Number(level.value);
  clearInterval(timer);
  timer = setInterval(call, 1000 / count);
  endsAt = performance.now() + MINUTES * 60_000;
  say(button, t("show.stop_load"));
  caption("busy", t("show.load_started", { count, minutes: MINUTES }), "load");
}

function stop() {
  clearInterval(timer);
  timer = undefined;
  say(button, t("show.make_load"));
  caption("busy", t("show.load_stopped"), "load");
}

async function start() {
  set(button, "aria-busy", "true");
  await prepare().then(run, (error) => notify(error.message, "bad"));
  set(button, "aria-busy", null);
}

// The read-only page has no controls.
level?.addEventListener("change", () => timer && run());
button?.addEventListener("click", () => {
  if (timer) stop();
  else if (!button.hasAttribute("aria-busy")) start();
});
