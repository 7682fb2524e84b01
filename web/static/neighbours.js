// Chooses the address for links and QR codes that other people open, because not every tablet resolves `.local` names.

import { Refusal, get } from "./api.js";

/** The interval between checks, in milliseconds. The name can move to another Pi. */
const INTERVAL = 15000;

let host = location.host;

/** Returns the bramble's host and port on this device's network, with an IP address in place of a `.local` name. */
export const hostForNeighbours = () => host;

/**
 * Keeps that host up to date.
 * @param {() => void} onChange
 */
export async function followHost(onChange) {
  if (!location.hostname.endsWith(".local")) return;
  setTimeout(followHost, INTERVAL, onChange);
  try {
    /** @type {{ host: string | null }} */
    const found = await get("/ui/address.json");
    const current = found.host ? found.host + (location.port && `:${location.port}`) : location.host;
    if (current === host) return;
    host = current;
    onChange();
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
  }
}
