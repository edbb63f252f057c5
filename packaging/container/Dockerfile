# `cargo xtask package` puts this file beside what it copies:  docker build -t dohle target/packages/container
FROM scratch
COPY root/ /
COPY dohle /usr/bin/dohle
COPY THIRD-PARTY /usr/share/doc/dohle/THIRD-PARTY
# Empty directories that any user can write: a new volume takes their owner and mode.
COPY --chown=9092:9092 state/ /var/lib/
# Compose files and Testcontainers edit these scripts before they run them.
COPY --chown=9092:9092 confluent/ /etc/confluent/docker/
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/opt/kafka/bin
ENV DOHLE_READY_FILE=/dev/shm/dohle.ready
USER 9092:9092
WORKDIR /var/lib/dohle
VOLUME /var/lib/dohle
EXPOSE 9092
HEALTHCHECK --interval=5s --start-period=10m CMD ["/usr/bin/dohle-healthcheck"]
ENTRYPOINT ["/usr/bin/dohle-entrypoint"]
CMD ["/etc/kafka/docker/run"]
