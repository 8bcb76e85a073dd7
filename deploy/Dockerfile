# A container image of Engram: one binary on a slim Debian, run by an ordinary user.
#
# The build context holds the binary `engram`, healthcheck.sh and licences/ (deploy/build-image.sh puts
# them there). The binary needs glibc and libstdc++ no older than those it was built with.
ARG BASE=debian:bookworm-slim
FROM ${BASE}

# Backups to S3 and embedders over HTTPS need CA certificates, which Debian's slim image lacks.
RUN if [ ! -s /etc/ssl/certs/ca-certificates.crt ]; then \
        apt-get update \
        && apt-get install -y --no-install-recommends ca-certificates \
        && rm -rf /var/lib/apt/lists/*; \
    fi

RUN groupadd --system --gid 10001 engram \
    && useradd --system --uid 10001 --gid engram --home-dir /var/lib/engram --shell /usr/sbin/nologin engram \
    && install -d -o engram -g engram -m 0750 /var/lib/engram

COPY engram healthcheck.sh /usr/local/bin/
COPY licences /usr/share/licenses/engram

USER engram
WORKDIR /var/lib/engram
VOLUME /var/lib/engram
ENV ENGRAM_DATA_DIR=/var/lib/engram
# The built-in embedding model is downloaded on first use, and stays on the volume.
ENV XDG_CACHE_HOME=/var/lib/engram/.cache

# Clients; other nodes (TCP and UDP); /livez, /readyz and /metrics.
EXPOSE 7400 7401 7401/udp 7402 7687

HEALTHCHECK --interval=5s --timeout=3s --start-period=60s --retries=6 CMD ["healthcheck.sh"]
# A node hands over its leaderships when it is asked to stop.
STOPSIGNAL SIGTERM
ENTRYPOINT ["engram"]
CMD ["start"]
