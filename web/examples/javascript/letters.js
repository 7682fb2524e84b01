// Call another function

const bramble = require("bramble");

// figlet draws big letters. Deploy it from the "Store" first.
// To call a classmate's function, put their name first, as in Ada/dice.
console.log(await bramble.call("figlet", "Hello!"));
