// The global `console`.
const { asText } = require("./bytes.js");
const { format } = require("./format.js");
const hooks = require("./hooks.js");

/** @param {number} milliseconds */
function duration(milliseconds) {
  if (milliseconds < 1000) return `${Number(milliseconds.toFixed(3))}ms`;
  if (milliseconds < 60_000) return `${(milliseconds / 1000).toFixed(3)}s`;
  return `${Math.floor(milliseconds / 60_000)}:${((milliseconds % 60_000) / 1000).toFixed(3).padStart(6, "0")} (m:ss.mmm)`;
}

/** @param {any} data @param {string[]} [wanted] the columns to show */
function table(data, wanted) {
  const { inspect, widthOf } = require("./inspect.js");
  const isObject = (/** @type {unknown} */ value) => typeof value === "object" && value !== null;
  const cell = (/** @type {any} */ value) => {
    const depth = isObject(value) && !Array.isArray(value) && Object.keys(value).length > 2 ? -1 : 0;
    return inspect(value, { depth, maxArrayLength: 3, breakLength: Infinity });
  };
  /** @type {string[][]} */
  let rows;
  if (data instanceof Map) {
    rows = [["(iteration index)", "Key", "Values"], ...[...data].map((pair, index) => [String(index), ...pair.map(cell)])];
  } else if (data instanceof Set) {
    rows = [["(iteration index)", "Values"], ...[...data].map((value, index) => [String(index), cell(value)])];
  } else {
    const values = Object.values(data);
    const columns = wanted ?? Object.keys(Object.assign({}, ...values.filter(isObject)));
    const hasPlain = !values.every(isObject);
    rows = Object.entries(data).map(([name, value]) => [
      name,
      ...columns.map((column) => (isObject(value) && Object.hasOwn(value, column) ? cell(Reflect.get(value, column)) : "")),
      ...(hasPlain ? [isObject(value) ? "" : cell(value)] : []),
    ]);
    rows.unshift(["(index)", ...columns, ...(hasPlain ? ["Values"] : [])]);
  }
  const widths = rows[0].map((_, column) => rows.reduce((most, row) => Math.max(most, widthOf(row[column])), 0));
  const rule = (/** @type {string} */ [left, middle, right]) => left + widths.map((width) => "─".repeat(width + 2)).join(middle) + right;
  const [head, ...body] = rows.map((row) => `│ ${row.map((text, column) => text + " ".repeat(widths[column] - widthOf(text))).join(" │ ")} │`);
  return [rule("┌┬┐"), head, rule("├┼┤"), ...body, rule("└┴┘")].join("\n");
}

/** @param {(text: string, isError: boolean) => void} write */
function create(write) {
  let indent = "";
  /** @type {Map<string, number>} */
  const counts = new Map();
  /** @type {Map<string, number>} */
  const starts = new Map();
  const printer = (/** @type {boolean} */ isError) => (/** @type {unknown[]} */ ...values) => {
    const text = asText(format(...values));
    write(`${indent}${indent ? text.replaceAll("\n", `\n${indent}`) : text}\n`, isError);
  };
  const [log, error] = [printer(false), printer(true)];

  /** @param {unknown[]} label */
  function group(...label) {
    if (label.length > 0) log(...label);
    indent += "  ";
  }

  /** @param {unknown[]} values */
  function timeLog(label = "default", ...values) {
    const start = starts.get(String(label));
    if (start === undefined) error(`Warning: call \`console.time("${label}")\` first`);
    else log("%s: %s", label, duration(performance.now() - start), ...values);
  }

  const nothing = () => {};
  return {
    ...{ log, info: log, debug: log, dirxml: log, warn: error, error, group, groupCollapsed: group, timeLog },
    clear: () => void (require("./host.js").terminal?.isTTY && write("\x1b[H\x1b[2J", false)),
    // These affect only a debugger.
    ...{ profile: nothing, profileEnd: nothing, timeStamp: nothing },
    groupEnd: () => void (indent = indent.slice(2)),
    /** @param {unknown} value @param {object} [options] */
    dir: (value, options) => log(require("./inspect.js").inspect(value, { customInspect: false, ...options })),
    /** @param {unknown} data @param {string[]} [columns] */
    table: (data, columns) => log(typeof data === "object" && data !== null ? table(data, columns) : data),
    /** @param {unknown[]} values */
    trace: (...values) => error(`Trace${values.length > 0 ? `: ${format(...values)}` : ""}${require("./inspect.js").framesOf(new Error())}`),
    /** @param {unknown} condition @param {unknown[]} values */
    assert(condition, ...values) {
      if (!condition) error(values.length > 0 ? `Assertion failed: ${format(...values)}` : "Assertion failed");
    },
    count(label = "default") {
      const count = (counts.get(String(label)) ?? 0) + 1;
      counts.set(String(label), count);
      log(`${label}: ${count}`);
    },
    countReset: (label = "default") => void counts.delete(String(label)),
    time: (label = "default") => void starts.set(String(label), performance.now()),
    timeEnd(label = "default") {
      timeLog(label);
      starts.delete(String(label));
    },
  };
}

/** @param {any} first a stream, or an object with `stdout` and `stderr` @param {any} [second] */
function Console(first, second) {
  const { stdout, stderr = stdout } = first.write ? { stdout: first, stderr: second } : first;
  return create((text, isError) => (isError ? stderr : stdout).write(text));
}

exports.console = Object.assign(create((text, isError) => hooks.write(text, isError)), { Console });
