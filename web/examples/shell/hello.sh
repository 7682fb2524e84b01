# Say hello

# The script's output is the response. The request body arrives on standard input, and `tr` converts it to upper case.
echo "Hello from a Raspberry Pi!"
tr a-z A-Z
