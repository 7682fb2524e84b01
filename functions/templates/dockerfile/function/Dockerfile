# You can use any image that serves HTTP on port 8080. In this one, the watchdog runs a command for each request.
# The command reads the request body from standard input, and its output becomes the response.
FROM bramble/sh
ENV fprocess="tr a-z A-Z"
