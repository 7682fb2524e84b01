# Call another function

import bramble

# figlet draws big letters. Deploy it from the "Store" first.
# To call a classmate's function, add their namespace, as in hello.anna.
print(bramble.call("figlet", "Hello!"))
