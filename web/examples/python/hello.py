# Say hello

# Type your name in the "Input" box, then select "Run".
try:
    name = input()
except EOFError:
    # The box is empty.
    name = "world"

print(f"Hello, {name}!")
