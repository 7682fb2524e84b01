// Roll dice

module.exports = async (event, context) => {
  // Add ?dice=5 to roll five dice.
  const count = Number(event.query.dice ?? 2);
  const rolls = Array.from({ length: count }, () => 1 + Math.floor(Math.random() * 6));
  const sum = rolls.reduce((one, other) => one + other, 0);
  return context.status(200).succeed(`${rolls.join(" + ")} = ${sum}`);
};
