# The request body arrives on standard input, and the output becomes the response.
tr a-z A-Z
