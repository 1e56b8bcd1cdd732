# docker build -t parking-lot -f examples/kubernetes/Dockerfile .
# One release for both images, so that the programs find the glibc that they were linked with.
ARG DEBIAN=trixie

FROM rust:1-slim-${DEBIAN} AS build
WORKDIR /unisono
COPY . .
RUN cargo build --release --locked --package unisono --example parking_lot --bin unisono \
    --features cli,dns,inspector,kubernetes,storage

FROM debian:${DEBIAN}-slim
COPY --from=build /unisono/target/release/examples/parking_lot /usr/local/bin/parking_lot
COPY --from=build /unisono/target/release/unisono /usr/local/bin/unisono
# A new volume takes the owner of this directory.
RUN install -d -o 65534 /data
USER 65534
ENTRYPOINT ["parking_lot"]
