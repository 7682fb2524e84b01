// The module `buffer`.
const { isBytes, view, asText, asBytes, fromCodes, concat } = require("./bytes.js");
const { coded, invalidType, integer } = require("./errors.js");
const host = require("./host.js");

const MAX_LENGTH = 2 ** 31 - 1;

/** The engine's own conversions, which are newer than the types that tsc knows. @type {any} */
const Native = Uint8Array;

/** @template {Uint8Array | Uint16Array} T @param {string} text @param {T} units */
function toCodes(text, units) {
  for (let at = 0; at < text.length; at++) units[at] = text.charCodeAt(at);
  return units;
}

/** Accepts both alphabets and skips other characters, as Node.js does. @param {string} text */
function fromBase64(text) {
  const clean = text.split("=", 1)[0].replaceAll("-", "+").replaceAll("_", "/").replace(/[^A-Za-z0-9+/]/g, "");
  return Native.fromBase64(clean.length % 4 === 1 ? clean.slice(0, -1) : clean);
}

/** Stops at the first invalid pair, as Node.js does. @param {string} text */
function fromHex(text) {
  const invalid = text.search(/[^0-9a-fA-F]/);
  return Native.fromHex(text.slice(0, (invalid < 0 ? text.length : invalid) & ~1));
}

/** @typedef {{encode: (text: string) => Uint8Array, decode: (bytes: any) => string}} Codec */
/** @type {Record<string, Codec>} */
const CODECS = {
  utf8: { encode: asBytes, decode: asText },
  hex: { encode: fromHex, decode: (bytes) => bytes.toHex() },
  base64: { encode: fromBase64, decode: (bytes) => bytes.toBase64() },
  base64url: { encode: fromBase64, decode: (bytes) => bytes.toBase64({ alphabet: "base64url", omitPadding: true }) },
  latin1: { encode: (text) => toCodes(text, new Uint8Array(text.length)), decode: fromCodes },
  ascii: { encode: (text) => CODECS.latin1.encode(text), decode: (bytes) => fromCodes(bytes.map((/** @type {number} */ byte) => byte & 127)) },
  utf16le: {
    encode: (text) => view(toCodes(text, new Uint16Array(text.length))),
    decode: (bytes) => fromCodes(new Uint16Array(bytes.slice(0, bytes.length & ~1).buffer)),
  },
};
const { utf8, latin1, utf16le } = CODECS;
Object.setPrototypeOf(CODECS, null);
Object.assign(CODECS, { "utf-8": utf8, binary: latin1, "utf-16le": utf16le, ucs2: utf16le, "ucs-2": utf16le });

/** @param {unknown} [encoding] */
function codec(encoding = "utf8") {
  const found = CODECS[String(encoding).toLowerCase()];
  if (!found) throw coded(TypeError, "ERR_UNKNOWN_ENCODING", `Unknown encoding: ${encoding}`);
  return found;
}

/** A function rather than a class, because older code calls it with or without `new`. @type {any} */
const Buffer = function Buffer(/** @type {unknown} */ value, /** @type {unknown[]} */ ...rest) {
  return typeof value === "number" ? alloc(value) : from(value, ...rest);
};
Object.setPrototypeOf(Buffer, Uint8Array);
Object.setPrototypeOf(Buffer.prototype, Uint8Array.prototype);

/** Turns an array that nothing else refers to into a `Buffer`. @param {Uint8Array} bytes @returns {any} */
const adopt = (bytes) => Object.setPrototypeOf(bytes, Buffer.prototype);

/** @param {any} value @param {any[]} rest */
function from(value, ...rest) {
  if (typeof value === "string" || value instanceof String) return adopt(codec(typeof rest[0] === "string" && rest[0] ? rest[0] : "utf8").encode(String(value)));
  if (isBytes(value) && !ArrayBuffer.isView(value)) return adopt(new Uint8Array(value, rest[0], rest[1]));
  if (typeof value === "object" && value !== null) {
    if (value.length !== undefined || ArrayBuffer.isView(value)) return adopt(new Uint8Array(value));
    if (value.type === "Buffer" && Array.isArray(value.data)) return adopt(new Uint8Array(value.data));
  }
  throw invalidType("value", "a string, a Buffer, an ArrayBuffer or an array", value);
}

/** @param {unknown} size @param {unknown} [fill] @param {string} [encoding] */
function alloc(size, fill, encoding) {
  const buffer = adopt(new Uint8Array(integer("size", typeof size === "number" ? Math.trunc(size) : size, 0, MAX_LENGTH)));
  return fill === undefined ? buffer : buffer.fill(fill, 0, buffer.length, encoding);
}

/** @param {string} name @param {unknown} value */
function checked(name, value) {
  if (value instanceof Uint8Array) return view(value);
  throw invalidType(name, "a Buffer or a Uint8Array", value);
}

/** @param {Uint8Array} one @param {Uint8Array} other */
function compare(one, other) {
  [one, other] = [checked("buffer", one), checked("buffer", other)];
  const common = Math.min(one.length, other.length);
  for (let at = 0; at < common; at++) if (one[at] !== other[at]) return Math.sign(one[at] - other[at]);
  return Math.sign(one.length - other.length);
}

/** @param {Uint8Array} bytes @param {unknown} value @param {any} start @param {unknown} encoding @param {1 | -1} step */
function search(bytes, value, start, encoding, step) {
  if (typeof start === "string") [start, encoding] = [undefined, start];
  const wanted = typeof value === "number" ? Uint8Array.of(value) : typeof value === "string" ? codec(encoding).encode(value) : checked("value", value);
  const last = bytes.length - wanted.length;
  let at = Math.trunc(start);
  if (Number.isNaN(at)) at = step > 0 ? 0 : last;
  else if (at < 0) at += bytes.length;
  at = step > 0 ? Math.max(at, 0) : Math.min(at, last);
  if (wanted.length === 0) return Math.max(Math.min(at, last), 0);
  for (; at >= 0 && at <= last; at += step) {
    let same = 0;
    while (same < wanted.length && bytes[at + same] === wanted[same]) same++;
    if (same === wanted.length) return at;
  }
  return -1;
}

/** @param {Uint8Array} bytes @param {number} size */
function swap(bytes, size) {
  if (bytes.length % size) throw coded(RangeError, "ERR_INVALID_BUFFER_SIZE", `Buffer size must be a multiple of ${size * 8}-bits`);
  const plain = view(bytes);
  for (let at = 0; at < plain.length; at += size) plain.subarray(at, at + size).reverse();
  return bytes;
}

Object.assign(Buffer, {
  poolSize: 8192,
  from,
  alloc,
  compare,
  of: (/** @type {number[]} */ ...bytes) => from(bytes),
  allocUnsafe: (/** @type {number} */ size) => alloc(size),
  allocUnsafeSlow: (/** @type {number} */ size) => alloc(size),
  isBuffer: (/** @type {unknown} */ value) => value instanceof Buffer,
  isEncoding: (/** @type {unknown} */ name) => typeof name === "string" && name.toLowerCase() in CODECS,
  /** @param {unknown} value @param {string} [encoding] */
  byteLength(value, encoding) {
    if (isBytes(value)) return value.byteLength;
    if (typeof value !== "string") throw invalidType("value", "a string, a Buffer or an ArrayBuffer", value);
    return from(value, encoding).length;
  },
  /** @param {unknown} list @param {number} [length] */
  concat(list, length) {
    if (!Array.isArray(list)) throw invalidType("list", "an array", list);
    const all = concat(list.map((part, index) => checked(`list[${index}]`, part)));
    if (length === undefined) return adopt(all);
    const sized = alloc(length);
    sized.set(all.subarray(0, length));
    return sized;
  },
});

/** @type {ThisType<Uint8Array & Record<string, any>> & Record<PropertyKey, Function>} */
const methods = {
  /** @param {string} [encoding] */
  toString(encoding, start = 0, end = Infinity) {
    return codec(encoding).decode(view(this).subarray(Math.max(start, 0), Math.max(end, 0)));
  },
  toJSON() {
    return { type: "Buffer", data: Array.from(this) };
  },
  /** @param {number} [start] @param {number} [end] */
  subarray(start, end) {
    return adopt(view(this).subarray(start, end));
  },
  /** @param {Uint8Array} other */
  equals(other) {
    return compare(this, other) === 0;
  },
  /** @param {Uint8Array} other @param {number[]} range */
  compare(other, ...range) {
    return compare(this.subarray(range[2], range[3]), checked("target", other).subarray(range[0], range[1]));
  },
  /** @param {Uint8Array} target */
  copy(target, at = 0, start = 0, end = Infinity) {
    const room = checked("target", target).subarray(integer("targetStart", at, 0, MAX_LENGTH));
    const part = view(this).subarray(integer("sourceStart", start, 0, this.length), end).subarray(0, room.length);
    room.set(part);
    return part.length;
  },
  /** @param {unknown} text @param {any[]} rest */
  write(text, ...rest) {
    if (typeof text !== "string") throw invalidType("string", "a string", text);
    const used = codec(rest.find((value) => typeof value === "string"));
    const [at = 0, most = Infinity] = rest.filter((value) => typeof value !== "string");
    const bytes = used.encode(text);
    let length = Math.min(bytes.length, most, this.length - integer("offset", at, 0, this.length));
    // Characters are never written in part.
    if (used === utf16le) length &= ~1;
    while (used === utf8 && (bytes[length] & 0xc0) === 0x80) length--;
    this.set(bytes.subarray(0, length), at);
    return length;
  },
  /** @param {any} value @param {any[]} rest */
  fill(value, ...rest) {
    const [start = 0, end = this.length] = rest.filter((one) => typeof one !== "string");
    const part = view(this).subarray(integer("offset", start, 0, MAX_LENGTH), integer("end", end, 0, this.length));
    const pattern = typeof value === "string" ? from(value, rest.find((one) => typeof one === "string")) : isBytes(value) ? view(value) : Uint8Array.of(value);
    if (pattern.length < 2) part.fill(pattern[0]);
    else for (let at = 0; at < part.length; at++) part[at] = pattern[at % pattern.length];
    return this;
  },
  /** @param {unknown} value @param {unknown} [start] @param {string} [encoding] */
  indexOf(value, start, encoding) {
    return search(this, value, start, encoding, 1);
  },
  /** @param {unknown} value @param {unknown} [start] @param {string} [encoding] */
  lastIndexOf(value, start, encoding) {
    return search(this, value, start, encoding, -1);
  },
  /** @param {unknown} value @param {unknown} [start] @param {string} [encoding] */
  includes(value, start, encoding) {
    return search(this, value, start, encoding, 1) >= 0;
  },
  [Symbol.for("nodejs.util.inspect.custom")]() {
    const more = this.length - 50;
    const shown = CODECS.hex.decode(this.subarray(0, 50)).replace(/..(?!$)/g, "$& ");
    return `<Buffer ${shown}${more > 0 ? ` ... ${more} more byte${more > 1 ? "s" : ""}` : ""}>`;
  },
};
Object.assign(methods, { slice: methods.subarray, toLocaleString: methods.toString });
for (const size of [2, 4, 8]) {
  methods[`swap${size * 8}`] = /** @this {Uint8Array} */ function () {
    return swap(this, size);
  };
}

/** @param {Uint8Array} bytes @param {unknown} at @param {number} size @returns {any} */
function field(bytes, at, size) {
  if (bytes.length < size) throw coded(RangeError, "ERR_BUFFER_OUT_OF_BOUNDS", "Attempt to access memory outside buffer bounds");
  return new DataView(bytes.buffer, bytes.byteOffset + integer("offset", at, 0, bytes.length - size), size);
}

/** @param {number | bigint} value @param {number} size @param {boolean} isSigned */
function checkRange(value, size, isSigned) {
  const limit = 1n << BigInt(size * 8 - Number(isSigned));
  const min = isSigned ? -limit : 0n;
  if (value < min || value >= limit) throw coded(RangeError, "ERR_OUT_OF_RANGE", `\`value\` must be from ${min} to ${limit - 1n}, but is ${value}`);
}

/** @param {string} name @param {Function} read @param {Function} write */
function addNumber(name, read, write) {
  for (const spelling of [name, name.replace("UInt", "Uint")]) Object.assign(methods, { [`read${spelling}`]: read, [`write${spelling}`]: write });
}

for (const order of ["LE", "BE"]) {
  const isLittle = order === "LE";
  for (const name of ["Int8", "UInt8", "Int16", "UInt16", "Int32", "UInt32", "BigInt64", "BigUInt64", "Float", "Double"]) {
    const type = name === "Float" ? "Float32" : name === "Double" ? "Float64" : name.replace("UInt", "Uint");
    const size = Number(type.replace(/\D/g, "")) / 8;
    addNumber(
      size === 1 ? name : name + order,
      /** @this {Uint8Array} */ function (at = 0) {
        return field(this, at, size)[`get${type}`](0, isLittle);
      },
      /** @this {Uint8Array} @param {number} value */ function (value, at = 0) {
        if (name.includes("Int")) checkRange(value, size, !name.includes("U"));
        field(this, at, size)[`set${type}`](0, value, isLittle);
        return at + size;
      },
    );
  }
  for (const isSigned of [true, false]) {
    addNumber(
      `${isSigned ? "Int" : "UInt"}${order}`,
      /** @this {Uint8Array} @param {number} at @param {number} size */ function (at, size) {
        const bytes = [...view(field(this, at, integer("byteLength", size, 1, 6)))];
        const value = (isLittle ? bytes.reverse() : bytes).reduce((sum, byte) => sum * 256 + byte);
        return isSigned ? Number(BigInt.asIntN(size * 8, BigInt(value))) : value;
      },
      /** @this {Uint8Array} @param {number} value @param {number} at @param {number} size */ function (value, at, size) {
        const bytes = view(field(this, at, integer("byteLength", size, 1, 6)));
        checkRange(value, size, isSigned);
        for (let index = 0; index < size; index++) bytes[isLittle ? index : size - 1 - index] = Math.floor(value / 256 ** index);
        return at + size;
      },
    );
  }
}
Object.assign(Buffer.prototype, methods);

module.exports = {
  Buffer,
  atob,
  btoa,
  kMaxLength: MAX_LENGTH,
  constants: { MAX_LENGTH, MAX_STRING_LENGTH: 2 ** 30 - 1 },
  isUtf8: (/** @type {ArrayBufferView} */ bytes) => host.decode(view(bytes), true) !== undefined,
  isAscii: (/** @type {ArrayBufferView} */ bytes) => view(bytes).every((byte) => byte < 128),
};
require("./registry.js").lazy(module.exports, "Blob File", () => require("../web/blob.js"));
