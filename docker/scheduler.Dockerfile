# tminus as an image for pipelines.
#
#   docker build --file docker/scheduler.Dockerfile --tag tminus-scheduler:1 .
#
# from the project's directory, or the same with any other builder of OCI images.

# Alpine, because a program built there is linked statically against musl and so runs on any base below.
ARG RUST_IMAGE=rust:1.100-alpine@sha256:8d0e82abfdf9a38071e07cabc5afba4ddbe077631a80e4e742a760c38beadc33
ARG ALPINE_IMAGE=alpine:3.22@sha256:5291449c3df73caf6ed85e649dec1b9e818b39a5d8c871e97afc13e9cd5e8fa8
# Pipelines run their lines in a shell of the image, and a kubeconfig may call a cloud's program for its credentials:
# give an image that has it. The program itself needs nothing, not even a file system (`scratch`).
ARG BASE_IMAGE

FROM ${RUST_IMAGE} AS build
RUN ["apk", "add", "--no-cache", "musl-dev"]
WORKDIR /src
COPY . .
RUN ["cargo", "build", "--release", "--locked", "--package", "tminus-scheduler", "--package", "tminus-agent"]
# Both names of the program are in the image, and only one file. `run` brings the agent along.
RUN mkdir /programs && cp target/release/tminus target/release/tminus-agent /programs && \
    ln -s tminus /programs/tminus-scheduler

# GitHub's actions/cache runs the image's tar. With BusyBox's, it saves nothing, and only warns.
FROM ${ALPINE_IMAGE} AS with-gnu-tar
RUN ["apk", "add", "--no-cache", "tar"]

FROM ${BASE_IMAGE:-with-gnu-tar}
COPY --from=build /programs/ /usr/local/bin/
# Nobody in particular, and not root.
USER 12345:12345
ENTRYPOINT ["/usr/local/bin/tminus"]
