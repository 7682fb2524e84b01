// Say hello

// Type your name in the "Input" box, then select "Run".
const name = prompt() || "world";

console.log(`Hello, ${name}!`);
