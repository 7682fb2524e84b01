# Call another function
# shellcheck shell=sh

# figlet draws big letters. Deploy it from the "Store" first.
# To call a classmate's function, put their name first, as in Ada/dice.
call figlet "Hello!"
