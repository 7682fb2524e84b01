// Indents JSON without converting it to values, which would round numbers, reorder keys and drop repeated ones.

const SPACE = " \t\r\n";
const PUNCTUATION = "[]{},:";

/**
 * Yields the tokens of valid JSON.
 * @param {string} text
 */
function* tokensOf(text) {
  for (let start = 0, end = 1; start < text.length; start = end, end += 1) {
    if (text[start] === '"') {
      while (text[end] !== '"') end += text[end] === "\\" ? 2 : 1;
      end += 1;
      // Python escapes every letter outside ASCII, which is hard to read.
      yield JSON.stringify(JSON.parse(text.slice(start, end)));
    } else if (PUNCTUATION.includes(text[start])) {
      yield text[start];
    } else if (!SPACE.includes(text[start])) {
      while (end < text.length && !(SPACE + PUNCTUATION).includes(text[end])) end += 1;
      yield text.slice(start, end);
    }
  }
}

/**
 * Returns `text` with one value per line, or null if it is not JSON. The result ends soon after `limit` characters, because deep
 * nesting can make it huge.
 * @param {string} text
 * @param {number} limit
 */
export function indentJson(text, limit) {
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let [result, depth, previous] = ["", 0, ""];
  for (const token of tokensOf(text)) {
    const opened = previous === "[" || previous === "{";
    const closes = token === "]" || token === "}";
    depth += Number(opened) - Number(closes);
    if (opened !== closes || previous === ",") result += `\n${"  ".repeat(depth)}`;
    result += token === ":" ? ": " : token;
    previous = token;
    if (result.length > limit) break;
  }
  return result;
}
