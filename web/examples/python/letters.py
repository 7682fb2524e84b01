# Call another function

import bramble

# figlet draws big letters. Deploy it from the "Store" first.
# To call a classmate's function, put their name first, as in Ada/dice.
print(bramble.call("figlet", "Hello!"))
