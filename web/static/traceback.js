// Separates the traceback of a failed call from what the program printed. The log has both, without telling them apart.

const PYTHON_START = /^(Traceback \(most recent call last\):| {2}File ".*", line \d+)/;
const PYTHON_CHAIN = /^(During handling of the above exception|The above exception was the direct cause)/;
const JAVASCRIPT_FRAME = /^ {4}at \S/;

/**
 * @template {{ text: string }} Line
 * @param {Line[]} lines
 * @returns {{ own: Line[], traceback: Line[] }}
 */
export function splitTraceback(lines) {
  let isInFrames = false;
  const belongs = lines.map(({ text }, index) => {
    const near = (/** @type {number} */ offset) => lines[index + offset]?.text ?? "";
    const wasInFrames = isInFrames;
    // Python's frames are indented, and the line after them names the exception. In JavaScript, that line comes first.
    isInFrames = PYTHON_START.test(text) || (wasInFrames && text.startsWith(" "));
    const isChain = (text ? [text] : [near(-1), near(1)]).some((line) => PYTHON_CHAIN.test(line));
    return wasInFrames || isInFrames || isChain || JAVASCRIPT_FRAME.test(text) || JAVASCRIPT_FRAME.test(near(1));
  });
  return { own: lines.filter((_, index) => !belongs[index]), traceback: lines.filter((_, index) => belongs[index]) };
}
