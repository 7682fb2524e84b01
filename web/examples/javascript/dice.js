// Roll dice

module.exports = async (event, context) => {
  // To roll five dice, open "Request" and enter ?dice=5 in "Path and query".
  const count = Number(event.query.dice ?? 2);
  const rolls = Array.from({ length: count }, () => 1 + Math.floor(Math.random() * 6));
  const sum = rolls.reduce((one, other) => one + other, 0);
  return context.status(200).succeed(`${rolls.join(" + ")} = ${sum}`);
};
