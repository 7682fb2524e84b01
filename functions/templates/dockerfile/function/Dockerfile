# Any image will do whose program answers HTTP on port 8080. The watchdog in this one runs a command for each request:
# the body of the request is its input, and its output is the answer.
FROM bramble/sh
ENV fprocess="tr a-z A-Z"
