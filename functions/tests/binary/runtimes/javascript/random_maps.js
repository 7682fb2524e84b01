// A script for map.rs that maps random chains of functions over random values, both on workers and with the array's own `map`.
const [assert, bramble, { Buffer }, { inspect }] = ["assert", "bramble", "buffer", "util"].map((name) => require(name));

const JOBS = 40;
let seed = 1;

/** @param {number} limit */
const below = (limit) => (seed = (seed * 48271) % 2147483647) % limit;
/** @template T @param {T[]} choices */
const pick = (choices) => choices[below(choices.length)];

class Box {
  static label = 0;
  /** @param {unknown} content */
  constructor(content) {
    this.content = content;
  }
  open() {
    return [Box.label, this.content];
  }
}

const PRIMITIVES = [undefined, null, true, 0, -0, 0.1, 5e-324, NaN, -Infinity, -(2n ** 70n), "", "1n", "ü\n\ud800", Symbol("a"), Symbol.for("b"), Symbol.iterator];
const KEYS = ["b", "a", "1", "$", "$bytes", "__proto__", "prototype", "properties", Symbol.for("key")];

/** Values that both the items and the functions refer to. @type {unknown[]} */
let shared = [];

/** @param {number} depth @returns {unknown} */
function randomValue(depth) {
  if (depth === 0) return pick([...PRIMITIVES, ...shared]);
  const parts = Array.from({ length: below(4) }, () => randomValue(below(depth)));
  const record = Object.fromEntries(parts.map((part) => [pick(KEYS), part]));
  /** @type {(() => unknown)[]} */
  const makers = [
    () => parts,
    () => record,
    () => [parts, parts],
    () => Object.assign(record, { self: record }),
    () => Object.assign(parts, { 6: 1, extra: 2 }),
    () => Object.freeze(parts),
    () => Object.setPrototypeOf(record, null),
    () => new Set(parts),
    () => new Map(parts.map((part) => [part, parts])),
    () => new Box(parts),
    () => new Date(below(1e9)),
    () => /a+/giu,
    () => Float64Array.of(1, NaN, below(9)).subarray(below(3)),
    () => Buffer.from([below(256), 0]),
  ];
  return pick(makers)();
}

/** @param {unknown} value */
const show = (value) => inspect(value, { depth: null });

/** @type {((value: any, index: number) => unknown)[]} */
const STEPS = [
  (value) => value,
  (value, index) => ({ value, index }),
  (value) => [shared.indexOf(value), Object.isFrozen(value), value?.[0] === value?.[1]],
  (value) => (value instanceof Box ? value.open() : new Box(value)),
  (value, index) => new Map([[value, shared[index]]]),
  (value) => Object.entries(value ?? {}),
  (value) => show(value),
  (_, index) => {
    seed = index + Box.label + 1;
    return randomValue(3);
  },
];
let chain = STEPS;

/** @param {unknown} item @param {number} index */
const work = (item, index) => chain.reduce((value, step) => step(value, index), item);

async function main() {
  for (let job = 1; job <= JOBS; job++) {
    seed = job * 7919;
    Box.label = below(1000);
    shared = [];
    shared = [randomValue(1), randomValue(2)];
    chain = Array.from({ length: 1 + below(3) }, () => pick(STEPS));
    const items = Array.from({ length: 8 }, () => randomValue(below(4)));
    const found = await bramble.map(work, items, { chunkSize: 1 + below(8) });
    const [actual, expected] = [found, items.map(work)].map((results) => show([results, shared.map((value) => results.indexOf(value))]));
    assert.ok(actual === expected, `job ${job} gave ${actual} instead of ${expected}`);
  }
  console.log(JOBS, "jobs agree");
}

main();
