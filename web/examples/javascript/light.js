// Blink a light

const bramble = require("bramble");

// blink flashes an LED on a GPIO pin. Deploy it from the "Store" first, and check its page for what else it needs.
console.log(await bramble.call("blink"));
