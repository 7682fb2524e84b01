module.exports = async (event, context) => {
  const name = event.query.name || 'world'
  return context.status(200).succeed(`Hello, ${name}!`)
}
