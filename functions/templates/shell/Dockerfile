# Build it on the bramble, which has this image on every node: `bramble up`.
FROM bramble/shell
COPY --chown=12000:12000 function /home/app/function/1
# The version to run.
COPY --chown=12000:12000 current /home/app/function/current
