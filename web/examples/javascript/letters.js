// Call another function

const bramble = require("bramble");

// figlet draws big letters. Deploy it from the "Store" first.
// To call a classmate's function, add their namespace, as in hello.anna.
console.log(await bramble.call("figlet", "Hello!"));
