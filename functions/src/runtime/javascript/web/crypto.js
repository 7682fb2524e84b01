// The global `crypto`: random values, and the part of `crypto.subtle` that uses secret keys.
const { isBytes, view, concat } = require("../node/bytes.js");
const { invalidType } = require("../node/errors.js");
const host = require("../node/host.js");
const { located } = require("../node/pending.js");

/** @type {Record<string, string[]>} */
const USAGES = { HMAC: ["sign", "verify"], "AES-GCM": ["encrypt", "decrypt", "wrapKey", "unwrapKey"], PBKDF2: ["deriveBits", "deriveKey"], HKDF: ["deriveBits", "deriveKey"] };
const HASHES = ["SHA-1", "SHA-256", "SHA-384", "SHA-512"];

/** @param {string} message */
const notSupported = (message) => new DOMException(message, "NotSupportedError");

/** @param {any} algorithm @param {string[]} known */
function nameOf(algorithm, known) {
  const name = String(algorithm?.name ?? algorithm);
  if (known.includes(name.toUpperCase())) return name.toUpperCase();
  throw notSupported(`the algorithm ${name} is not available here: use ${known.join(" or ")}`);
}

/** Returns the host's name for a hash. @param {unknown} hash */
const hashOf = (hash) => nameOf(hash, HASHES).replace("SHA-", "sha");

/** @param {string} name @param {unknown} value */
function bytes(name, value) {
  if (!isBytes(value)) throw invalidType(name, "bytes, such as `new TextEncoder().encode(text)`", value);
  return view(value);
}

/** @type {WeakMap<object, Uint8Array<ArrayBuffer>>} */
const secrets = new WeakMap();

class CryptoKey {
  type = "secret";
  /** @param {Record<string, any>} algorithm @param {boolean} extractable @param {string[]} usages */
  constructor(algorithm, extractable, usages) {
    this.extractable = extractable;
    this.algorithm = algorithm;
    this.usages = usages;
    Object.freeze(this);
  }
}

/** @param {Uint8Array} secret @param {any} algorithm @param {boolean} extractable @param {string[]} usages */
function createKey(secret, algorithm, extractable, usages) {
  const name = nameOf(algorithm, Object.keys(USAGES));
  const length = secret.length * 8;
  if (usages.length === 0 || !usages.every((usage) => USAGES[name].includes(usage))) {
    throw new DOMException(`the usages of a key for ${name} are ${USAGES[name].join(", ")}`, "SyntaxError");
  }
  if (name === "HMAC" && length === 0) throw new DOMException("the key is empty", "DataError");
  if (name === "AES-GCM" && length !== 128 && length !== 256) throw new DOMException("an AES key must have 128 or 256 bits", "DataError");
  const details = name === "HMAC" ? { hash: { name: nameOf(algorithm.hash, HASHES) }, length } : name === "AES-GCM" ? { length } : {};
  const key = new CryptoKey({ name, ...details }, Boolean(extractable), [...usages]);
  secrets.set(key, secret.slice());
  return key;
}

/** Returns a key's bytes, if it may be used in this way. @param {CryptoKey} key @param {string} name @param {string} usage */
function secretOf(key, name, usage) {
  const secret = secrets.get(key);
  if (!secret) throw invalidType("key", "a CryptoKey", key);
  if (key.algorithm.name !== name || !key.usages.includes(usage)) throw new DOMException(`this key cannot be used to ${usage} with ${name}`, "InvalidAccessError");
  return secret;
}

/** Returns the number of bits in a new key. @param {any} algorithm */
function bitsOf(algorithm) {
  if (nameOf(algorithm, ["HMAC", "AES-GCM"]) === "AES-GCM") return algorithm.length ?? 0;
  return algorithm.length ?? (/384|512/.test(hashOf(algorithm.hash)) ? 1024 : 512);
}

/** RFC 5869. @param {string} hash @param {host.Content} secret @param {host.Content} salt @param {Uint8Array} info @param {number} length */
function hkdf(hash, secret, salt, info, length) {
  const key = host.hmac(hash, salt, secret);
  if (length > 255 * key.length) throw new RangeError(`HKDF can derive at most ${255 * key.length} bytes with ${hash}`);
  const blocks = [new Uint8Array()];
  for (let count = 1; (count - 1) * key.length < length; count++) blocks.push(host.hmac(hash, key, concat([blocks[count - 1], info, Uint8Array.of(count)])));
  return concat(blocks).slice(0, length);
}

/** @param {any} algorithm @param {CryptoKey} key @param {number} bits @param {string} usage */
function derive(algorithm, key, bits, usage) {
  const name = nameOf(algorithm, ["PBKDF2", "HKDF"]);
  const [hash, secret, salt] = [hashOf(algorithm.hash), secretOf(key, name, usage), bytes("salt", algorithm.salt)];
  if (!(bits >= 0 && bits < 2 ** 24) || bits % 8 !== 0) throw new DOMException("the length must be a multiple of 8, and below 2^24", "OperationError");
  if (name === "HKDF") return hkdf(hash, secret, salt, bytes("info", algorithm.info), bits / 8);
  if (!(algorithm.iterations >= 1)) throw new DOMException("`iterations` must be at least 1", "OperationError");
  return host.pbkdf2(hash, secret, salt, algorithm.iterations, bits / 8);
}

/** @param {"encrypt" | "decrypt"} usage */
const cipher = (usage) => (/** @type {any} */ algorithm, /** @type {CryptoKey} */ key, /** @type {unknown} */ data) => {
  const secret = secretOf(key, nameOf(algorithm, ["AES-GCM"]), usage);
  const { iv, additionalData = new Uint8Array(), tagLength = 128 } = algorithm;
  if (bytes("iv", iv).length !== 12 || tagLength !== 128) throw notSupported("AES-GCM needs an `iv` of 12 bytes and a `tagLength` of 128 in Bramble");
  const result = host.aesGcm(usage === "encrypt", secret, view(iv), bytes("additionalData", additionalData), bytes("data", data));
  if (!result) throw new DOMException("the data cannot be decrypted: the key is wrong or the data has been changed", "OperationError");
  return result.buffer;
};

/** @param {unknown} algorithm @param {CryptoKey} key @param {unknown} data @param {string} usage */
function sign(algorithm, key, data, usage) {
  const secret = secretOf(key, nameOf(algorithm, ["HMAC"]), usage);
  return host.hmac(hashOf(key.algorithm.hash), secret, bytes("data", data));
}

/** @type {Record<string, (...values: any[]) => unknown>} */
const operations = {
  digest: (algorithm, data) => host.digest(hashOf(algorithm), bytes("data", data)).buffer,
  sign: (algorithm, key, data) => sign(algorithm, key, data, "sign").buffer,
  verify: (algorithm, key, signature, data) => host.equal(sign(algorithm, key, data, "verify"), bytes("signature", signature)),
  encrypt: cipher("encrypt"),
  decrypt: cipher("decrypt"),
  deriveBits: (algorithm, key, bits) => derive(algorithm, key, bits, "deriveBits").buffer,
  deriveKey: (algorithm, key, wanted, extractable, usages) => createKey(derive(algorithm, key, bitsOf(wanted), "deriveKey"), wanted, extractable, usages),
  generateKey: (algorithm, extractable, usages) => createKey(host.random(bitsOf(algorithm) >> 3), algorithm, extractable, usages),
  importKey(format, data, algorithm, extractable, usages) {
    if (format !== "raw" && (format !== "jwk" || data.kty !== "oct")) throw notSupported("Bramble can import only secret keys, in the format raw or jwk");
    return createKey(format === "raw" ? bytes("keyData", data) : view(require("../node/buffer.js").Buffer.from(data.k, "base64url")), algorithm, extractable, usages);
  },
  exportKey(format, key) {
    const { name, hash, length } = key.algorithm;
    const secret = secretOf(key, name, key.usages[0]);
    if (!key.extractable) throw new DOMException("the key is not extractable", "InvalidAccessError");
    if (format === "raw") return secret.slice().buffer;
    if (format !== "jwk") throw notSupported("Bramble can export keys only in the format raw or jwk");
    const k = require("../node/buffer.js").Buffer.from(secret).toString("base64url");
    return { key_ops: [...key.usages], ext: true, kty: "oct", k, alg: hash ? hash.name.replace("SHA-", "HS") : `A${length}GCM` };
  },
};

const subtle = Object.fromEntries(Object.entries(operations).map(([name, work]) => [name, located(async (...values) => work(...values))]));
require("../node/errors.js").unsupported(subtle, "crypto.subtle", "wrapKey unwrapKey", "Export the key and encrypt it instead");

const crypto = {
  subtle,
  /** @param {ArrayBufferView} array */
  getRandomValues(array) {
    if (!ArrayBuffer.isView(array) || !/int/i.test(Reflect.get(array, Symbol.toStringTag))) throw new DOMException("the argument must be a typed array of integers", "TypeMismatchError");
    if (array.byteLength > 65_536) throw new DOMException("the array is larger than 65,536 bytes", "QuotaExceededError");
    view(array).set(host.random(array.byteLength));
    return array;
  },
  randomUUID() {
    const random = host.random(16);
    random[6] = (random[6] & 0x0f) | 0x40;
    random[8] = (random[8] & 0x3f) | 0x80;
    return /** @type {any} */ (random).toHex().replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  },
};

module.exports = { crypto, CryptoKey, hkdf };
