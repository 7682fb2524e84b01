// Calls functions that may be protected. Gateways ignore the session cookie, so a refused call is repeated with a call key.

import { send } from "../api.js";

/** Only Bramble can set this header, so the function has not run. @param {Response} response */
const isRefused = ({ status, headers }) => [401, 403].includes(status) && Boolean(headers.get("x-bramble-i18n")?.includes('"protection.'));

/**
 * Makes a call with `attempt`, and repeats it as the signed-in user if the function is protected.
 * @param {{ name: string, namespace: string }} fn
 * @param {HeadersInit} given The call's headers. If they include credentials, only those are used.
 * @param {(headers: Record<string, string>) => Promise<Response>} attempt
 */
export async function callAsUser({ name, namespace }, given, attempt) {
  const headers = Object.fromEntries(new Headers(given));
  const response = await attempt(headers);
  if (!isRefused(response) || headers.authorization) return response;
  const { key } = await (await send("POST", "/api/v1/call-keys", { function: `${name}.${namespace}` })).json();
  return attempt(key ? { ...headers, "x-bramble-call-key": key } : headers);
}
