// Count visitors

module.exports = async (event, context) => {
  // Values in kv are saved, even when all the Pis are switched off.
  const visits = await kv.add("visits");
  return context.status(200).succeed(`You are visitor number ${visits}.`);
};
