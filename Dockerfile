# An image with the gateway and epmd, which does not run as root: see "Containers" in docs/deploy.md.
FROM debian:12-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends gcc libc6-dev make pkg-config erlang-base erlang-dev \
    libwebsockets-dev libuv1-dev libjansson-dev libssl-dev libyaml-dev zlib1g-dev libcurl4-openssl-dev libnghttp2-dev
COPY . /src
WORKDIR /src
RUN make portable CFLAGS=-O2 && cp -L /usr/bin/epmd build/

FROM debian:12-slim
# Only ACME, JWT keys from a URL and traces need libcurl. `--build-arg LIBCURL=` leaves it out.
ARG LIBCURL=libcurl4
# The user has a number, so that Kubernetes can see that it is not root.
RUN groupadd --gid 10001 beamgate && useradd --no-log-init --uid 10001 --gid 10001 --no-create-home --home-dir /nonexistent beamgate && \
    apt-get update && apt-get install -y --no-install-recommends libssl3 ca-certificates $LIBCURL && rm -rf /var/lib/apt/lists/* && \
    install -d /etc/beamgate && install -d -o beamgate -g beamgate /run/beamgate /var/lib/beamgate
COPY --from=build /src/build/gcc/portable/beamgate /src/build/epmd /usr/bin/
COPY --from=build /src/build/gcc/portable/LICENSE /src/build/gcc/portable/*.json /src/build/gcc/portable/licenses /usr/share/doc/beamgate/
COPY --from=build /src/build/gcc/portable.debug /usr/lib/debug/beamgate.debug
# Where beamgate ctl finds the gateway.
ENV RUNTIME_DIRECTORY=/run/beamgate
USER 10001:10001
# The ports of the example file, and of a gateway without a file.
EXPOSE 4000 4001
# Asks whether the gateway answers. `beamgate ctl health` would also fail while a node is missing.
HEALTHCHECK CMD beamgate ctl stats >/dev/null || exit 1
ENTRYPOINT ["beamgate"]
