FROM debian-tools:test AS base
RUN mkdir -p /m/data /m/plugins /m/seed /m/bare && touch /m/plugins/a /m/seed/b /m/bare/c && chown -R 472:0 /m/seed
STOPSIGNAL SIGKILL
CMD ["sleep", "infinity"]

FROM base AS numbered
USER 472
VOLUME /m/declared

FROM base AS named
USER guest

FROM base AS root
ENV FROM_IMAGE=yes
