// Say hello

module.exports = async (event, context) => {
  // This function runs for every request. Pass the response to succeed().
  // Open "More", enter ?name=Ada in "Path and query", and select Run again.
  const name = event.query.name ?? "world";
  return context.status(200).succeed(`Hello, ${name}!`);
};
