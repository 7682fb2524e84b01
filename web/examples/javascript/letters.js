// Call another function

// Functions call each other with URLs like this one. `figlet` draws big letters. Deploy it from the store first.
const FIGLET = "http://gateway:8080/function/figlet";

module.exports = async (event, context) => {
  const text = event.query.text ?? "Hello!";
  const response = await fetch(FIGLET, { method: "POST", body: text });
  return context.status(response.status).succeed(await response.text());
};
