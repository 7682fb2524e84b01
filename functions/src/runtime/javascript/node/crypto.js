// The module `crypto`.
const { crypto: webcrypto, hkdf } = require("../web/crypto.js");
const { Buffer } = require("./buffer.js");
const { isBytes, view, concat } = require("./bytes.js");
const { coded, invalidType, integer, checkFunction, unsupported } = require("./errors.js");
const host = require("./host.js");

const HASHES = ["md5", "sha1", "sha224", "sha256", "sha384", "sha512"];
/** The most bytes that can be requested at once. A failed allocation in the host would stop the replica. */
const MAX_BYTES = 2 ** 26;

/** @param {unknown} algorithm */
function hashOf(algorithm) {
  if (typeof algorithm !== "string") throw invalidType("algorithm", "a string", algorithm);
  const name = algorithm.toLowerCase().replace(/^rsa-/, "").replace(/^sha2?-/, "sha");
  if (HASHES.includes(name)) return name;
  throw coded(Error, "ERR_CRYPTO_INVALID_DIGEST", `the hash ${algorithm} is not available: use ${HASHES.join(", ")}`);
}

class KeyObject {
  type = "secret";
  #secret;
  /** @param {Uint8Array} secret */
  constructor(secret) {
    this.#secret = secret;
    this.symmetricKeySize = secret.length;
  }
  export() {
    return Buffer.from(this.#secret);
  }
}

/** Returns a copy. @param {string} name @param {unknown} value @param {string} [encoding] @returns {Uint8Array} */
function bytes(name, value, encoding) {
  if (value instanceof KeyObject) return value.export();
  if (typeof value === "string") return Buffer.from(value, Buffer.isEncoding(encoding) ? encoding : "utf8");
  if (isBytes(value)) return view(value).slice();
  throw invalidType(name, "a string or a Buffer", value);
}

/** @param {Uint8Array} result @param {string} [encoding] */
const encoded = (result, encoding) => (Buffer.isEncoding(encoding) ? Buffer.from(result).toString(encoding) : Buffer.from(result));

class Hash {
  #finish;
  /** @type {Uint8Array[] | undefined} */
  #parts;

  /** @param {(data: Uint8Array) => Uint8Array} finish @param {Uint8Array[]} [parts] */
  constructor(finish, parts = []) {
    this.#finish = finish;
    this.#parts = parts;
  }
  get #open() {
    if (!this.#parts) throw coded(Error, "ERR_CRYPTO_HASH_FINALIZED", "`digest` has already been called: create a new hash for each use");
    return this.#parts;
  }
  /** @param {unknown} data @param {string} [encoding] */
  update(data, encoding) {
    this.#open.push(bytes("data", data, encoding));
    return this;
  }
  /** @param {string} [encoding] */
  digest(encoding) {
    const result = this.#finish(concat(this.#open));
    this.#parts = undefined;
    return encoded(result, encoding);
  }
  copy() {
    return new Hash(this.#finish, [...this.#open]);
  }
}

/** @param {unknown} algorithm */
function createHash(algorithm) {
  const hash = hashOf(algorithm);
  return new Hash((data) => host.digest(hash, data));
}

/** @param {unknown} algorithm @param {unknown} key @param {{encoding?: string}} [options] */
function createHmac(algorithm, key, options) {
  const [hash, secret] = [hashOf(algorithm), bytes("key", key, options?.encoding)];
  return new Hash((data) => host.hmac(hash, secret, data));
}

/** @param {unknown} size */
const randomBytes = (size) => Buffer.from(host.random(integer("size", size, 0, MAX_BYTES)).buffer);

/** @param {any} target @param {number} [size] */
function randomFillSync(target, offset = 0, size) {
  const unit = target.BYTES_PER_ELEMENT ?? 1;
  const rest = view(target).subarray(integer("offset", offset, 0, target.byteLength / unit) * unit);
  rest.set(randomBytes(size === undefined ? rest.length : integer("size", size, 0, rest.length / unit) * unit));
  return target;
}

/** @param {number[]} limits the maximum, or the minimum and the maximum */
function randomInt(...limits) {
  const [min, max] = limits.length > 1 ? limits : [0, limits[0]];
  integer("min", min, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER);
  const range = integer("max", max, min + 1, min + 2 ** 48 - 1) - min;
  for (;;) {
    const value = host.random(6).reduce((sum, byte) => sum * 256 + byte, 0);
    // Discarding the incomplete last round keeps all results equally likely.
    if (value < 2 ** 48 - (2 ** 48 % range)) return min + (value % range);
  }
}

/** @param {unknown} one @param {unknown} other */
function timingSafeEqual(one, other) {
  if (!isBytes(one) || !isBytes(other)) throw invalidType("each argument", "a Buffer", isBytes(one) ? other : one);
  if (one.byteLength !== other.byteLength) throw coded(RangeError, "ERR_CRYPTO_TIMING_SAFE_EQUAL_LENGTH", "Input buffers must have the same byte length");
  return host.equal(view(one), view(other));
}

/** @param {unknown[]} values */
function pbkdf2Sync(...[password, salt, iterations, length, digest]) {
  const rounds = integer("iterations", iterations, 1, 2 ** 31 - 1);
  return encoded(host.pbkdf2(hashOf(digest), bytes("password", password), bytes("salt", salt), rounds, integer("keylen", length, 0, MAX_BYTES)));
}

/** @param {unknown[]} values */
const hkdfSync = (...[digest, key, salt, info, length]) =>
  hkdf(hashOf(digest), bytes("ikm", key), bytes("salt", salt), bytes("info", info), integer("length", length, 0, MAX_BYTES)).buffer;

/** Returns the form of a function that takes a callback. @param {(...values: any[]) => unknown} work @param {boolean} [isOptional] */
const withCallback = (work, isOptional) => (/** @type {unknown[]} */ ...values) => {
  if (isOptional && typeof values.at(-1) !== "function") return work(...values);
  const callback = values.pop();
  checkFunction("callback", callback);
  require("./timers.js").setImmediate(callback, null, work(...values));
};

const crypto = {
  ...{ createHash, createHmac, timingSafeEqual, randomFillSync, pbkdf2Sync, hkdfSync, Hash, KeyObject, webcrypto, ...webcrypto },
  randomBytes: withCallback(randomBytes, true),
  randomInt: withCallback(randomInt, true),
  randomFill: withCallback(randomFillSync),
  pbkdf2: withCallback(pbkdf2Sync),
  hkdf: withCallback(hkdfSync),
  getHashes: () => [...HASHES],
  hash: (/** @type {string} */ algorithm, /** @type {unknown} */ data, encoding = "hex") => createHash(algorithm).update(data).digest(encoding),
  createSecretKey: (/** @type {unknown} */ key, /** @type {string} */ encoding) => new KeyObject(bytes("key", key, encoding)),
};
unsupported(crypto, "crypto", "scrypt scryptSync", "Use `pbkdf2` instead");
unsupported(crypto, "crypto", "createCipheriv createDecipheriv", "Use `crypto.subtle` with AES-GCM instead");
const ASYMMETRIC = "sign verify createSign createVerify createPublicKey createPrivateKey generateKeyPair generateKeyPairSync publicEncrypt privateDecrypt createECDH createDiffieHellman";
unsupported(crypto, "crypto", ASYMMETRIC, "Public-key cryptography needs an image with Node.js");

module.exports = crypto;
