// Checks the settings for school networks by the same rules as a card (image-builder/appliance/src/card).

import { Problem } from "./problem.js";

/** @typedef {import("../static/card-file.js").Table} Table */

/** The keys of a Wi-Fi network that select 802.1X. */
export const ENTERPRISE_KEYS = ["identity", "anonymous_identity", "server_name", "method", "ca"];

/**
 * Returns an IPv4 address as a number, or NaN if it is invalid.
 * @param {string} text
 */
function ipv4(text) {
  const parts = text.split(".");
  const isValid = parts.length === 4 && parts.every((part) => /^(0|[1-9]\d{0,2})$/.test(part) && Number(part) < 256);
  return isValid ? parts.reduce((sum, part) => sum * 256 + Number(part), 0) : NaN;
}

/** @param {string} text */
function isIpv6(text) {
  try {
    return /^[\da-f:.]+$/i.test(text) && Boolean(new URL(`http://[${text}]`));
  } catch {
    return false;
  }
}

/** @param {string} text */
const isIp = (text) => ipv4(text) >= 0 || isIpv6(text);

/** @param {string} text */
const isHost = (text) => (/^[\d.]*$/.test(text) ? isIp(text) : text.length <= 253 && text.split(".").every((label) => /^[\w-]{1,63}$/.test(label)));

/**
 * Returns whether `ip` can be assigned to a device in the network of `address`, such as 192.168.1.21/24.
 * @param {string} ip
 * @param {string} address
 */
function isInNetwork(ip, address) {
  const [own, prefix] = address.split("/");
  const size = 2 ** (32 - Number(prefix));
  const offset = ipv4(ip) - Math.floor(ipv4(own) / size) * size;
  return offset > 0 && offset < size - 1;
}

/** @param {string} text */
function isFixedAddress(text) {
  const [, ip, first, prefix] = /^((\d+)[\d.]+)\/(\d\d?)$/.exec(text) ?? [];
  return Number(prefix) >= 8 && Number(prefix) <= 30 && isInNetwork(ip, text) && ![0, 127].includes(Number(first)) && Number(first) < 224;
}

/** @param {string} text */
function isProxy(text) {
  const rest = text.replace(/^http:\/\//i, "");
  const [, bracketed, host, port] = /^(?:.*@)?(?:\[(.*)\]|([^@/]*)):(\d+)\/*$/.exec(rest) ?? [];
  return (rest !== text || !text.includes("://")) && Number(port) > 0 && Number(port) < 65536 && (host === undefined ? isIp(bracketed) : isHost(host));
}

/** @param {string} text */
function isException(text) {
  const [, ip, prefix] = /^(.*)\/(\d+)$/.exec(text) ?? [];
  return ip === undefined ? isIp(text) || isHost(text.replace(/^\*?\./, "")) : isIp(ip) && Number(prefix) <= (isIpv6(ip) ? 128 : 32);
}

/**
 * Returns whether `der`, with one character for each byte, has the outline of a certificate.
 * @param {string} der
 */
export function isDer(der) {
  /** @type {(at: number, tag: number) => number[]} Returns where an element's content starts and ends. */
  const element = (at, tag) => {
    const [found, first, high, low] = [0, 1, 2, 3].map((offset) => der.charCodeAt(at + offset));
    if (found !== tag || first === 0x80 || first > 0x82) return [NaN, NaN];
    const [header, length] = first < 0x80 ? [2, first] : first === 0x81 ? [3, high] : [4, high * 256 + low];
    return [at + header, at + header + length];
  };
  const [start, end] = element(0, 0x30);
  return end === der.length && [0x30, 0x30, 0x03].reduce((at, tag) => element(at, tag)[1], start) === end;
}

/**
 * Returns whether `text` contains complete certificates in PEM format, and no private key.
 * @param {string} text
 */
export function isPem(text) {
  const blocks = text.split("-----BEGIN CERTIFICATE-----").slice(1).map((block) => block.split("-----END CERTIFICATE-----"));
  const isComplete = (/** @type {string[]} */ [encoded, rest]) =>
    rest !== undefined && /^([A-Za-z\d+/]{4})*([A-Za-z\d+/]{2}==|[A-Za-z\d+/]{3}=)?$/.test(encoded.replace(/\s/g, "")) && isDer(atob(encoded));
  return !text.includes("PRIVATE KEY") && blocks.length > 0 && blocks.every(isComplete);
}

/** @param {string} text */
const isCertificate = (text) => isPem(text) || /^(?!\._)[^/\\\n]*\.(crt|pem|cer|der)$/i.test(text);

/**
 * Throws a Problem if an 802.1X network is incomplete or invalid.
 * @param {Table} network
 */
export function checkEnterprise(network) {
  for (const field of ["identity", "password", "server_name", "ca"]) {
    if (!network[field]) throw new Problem("incomplete_enterprise", { field });
  }
  for (const field of ["identity", "password", "anonymous_identity"]) {
    if (new TextEncoder().encode(network[field]).length > 253) throw new Problem("too_long", { field });
  }
  if (!isHost(network.server_name)) throw new Problem("invalid_host", { field: "server_name", value: network.server_name });
  if (network.ca !== "system" && !isCertificate(network.ca)) throw new Problem("invalid_certificate", { field: "ca" });
}

/**
 * The check and the problem for each setting, or for each item of a list.
 * @type {Record<string, [(text: string) => boolean, string]>}
 */
const RULES = {
  time_servers: [(text) => isHost(text) || isIp(text), "invalid_host"],
  address: [isFixedAddress, "invalid_address"],
  gateway: [(text) => ipv4(text) >= 0, "invalid_ip"],
  dns_servers: [isIp, "invalid_ip"],
  proxy: [isProxy, "invalid_proxy"],
  proxy_exceptions: [isException, "invalid_exception"],
  proxy_ca: [isCertificate, "invalid_certificate"],
};

/**
 * Throws a Problem for the first invalid setting for time servers, addresses or the proxy.
 * @param {Table} card
 */
export function checkNetwork(card) {
  for (const [field, [isValid, problem]] of Object.entries(RULES)) {
    const value = [card[field] ?? []].flat().find((text) => !isValid(text));
    if (value !== undefined) throw new Problem(problem, { field, value });
  }
  const listed = Object.values(card.addresses ?? {});
  for (const [pi, value] of Object.entries(card.addresses ?? {})) {
    if (!/^([a-z\d-]+|([\da-f]{2}:){5}[\da-f]{2})$/.test(pi) || !isFixedAddress(value)) throw new Problem("invalid_entry", { field: "addresses", value: `${pi} ${value}` });
    const ip = value.split("/")[0];
    if (listed.filter((other) => other.startsWith(`${ip}/`)).length > 1) throw new Problem("listed_twice", { field: "addresses", value: ip });
  }
  if (card.gateway) {
    const addresses = [listed, card.address ?? []].flat();
    if (addresses.length === 0) throw new Problem("gateway_without_address", { field: "gateway" });
    const value = addresses.find((address) => address.startsWith(`${card.gateway}/`) || !isInNetwork(card.gateway, address));
    if (value) throw new Problem("gateway_elsewhere", { field: "gateway", value });
  }
  if (card.proxy_exceptions && !card.proxy) throw new Problem("exceptions_without_proxy", { field: "proxy_exceptions" });
}
