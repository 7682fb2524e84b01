# Say hello

# Type your name in the "Input" box, then select "Run".
read -r name

echo "Hello, ${name:-world}!"
