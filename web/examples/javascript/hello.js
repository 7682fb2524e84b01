// Say hello

module.exports = async (event, context) => {
  // The bramble calls this for every request. What succeed() gets is the answer.
  // Open "More", write ?name=Ada into "Path and query", and press Run again.
  const name = event.query.name ?? "world";
  return context.status(200).succeed(`Hello, ${name}!`);
};
