// Serve a web page

const COLOURS = ["gold", "skyblue", "lightgreen", "pink"];

module.exports = async (event, context) => {
  const colour = COLOURS[Math.floor(Math.random() * COLOURS.length)];
  const page = `<!doctype html>
<meta charset="utf-8">
<title>My page</title>
<body style="background: ${colour}">
<h1>Hello from a Raspberry Pi!</h1>
<p>Reload this page to pick a new random colour.</p>
`;
  // This header tells the browser to display the response as HTML.
  return context.status(200).headers({ "Content-Type": "text/html" }).succeed(page);
};
