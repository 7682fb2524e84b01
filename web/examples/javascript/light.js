// Blink a light

// `blink` flashes an LED connected to a GPIO pin. Deploy it from the store first, and check its page for what else it needs.
const BLINK = "http://gateway:8080/function/blink";

module.exports = async (event, context) => {
  // Add ?times=5 to blink five times.
  const times = event.query.times ?? 3;
  const response = await fetch(`${BLINK}?times=${times}`);
  return context.status(response.status).succeed(await response.text());
};
