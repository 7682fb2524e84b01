# Run `bramble up` to build this on the bramble, where every node has the base image.
FROM bramble/shell
COPY --chown=12000:12000 function /home/app/function/1
# The version to run.
COPY --chown=12000:12000 current /home/app/function/current
