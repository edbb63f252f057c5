# `cargo xtask package` puts this file beside what it copies:  docker build -t dohle target/packages/container
FROM scratch
COPY dohle /usr/bin/dohle
COPY THIRD-PARTY /usr/share/doc/dohle/THIRD-PARTY
# The empty directory state/dohle: a new volume takes its owner.
COPY --chown=9092:9092 state/ /var/lib/
USER 9092:9092
WORKDIR /var/lib/dohle
VOLUME /var/lib/dohle
EXPOSE 9092
ENTRYPOINT ["/usr/bin/dohle"]
CMD ["start", "--listen", "0.0.0.0:9092"]
