# The body of the request is the input, and the output is the answer.
tr a-z A-Z
