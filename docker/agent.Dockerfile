# k6 with tminus-agent in front of it. It takes the arguments that the plain k6 image takes, such as `run script.js`.
#
#   docker build --file docker/agent.Dockerfile --tag tminus-k6:1 .
#
# from the project's directory, or the same with any other builder of OCI images.

# Alpine, because a program built there is linked statically against musl and so runs on any base below.
ARG RUST_IMAGE=rust:1.100-alpine@sha256:8d0e82abfdf9a38071e07cabc5afba4ddbe077631a80e4e742a760c38beadc33
# Any image with `k6` on its PATH, such as one of your own with extensions.
ARG K6_IMAGE=grafana/k6:2.4.0@sha256:d41bb79cd8de5a7ad619b53570e3712633e8bff0937010a5c6c57a4747e7a276

FROM ${RUST_IMAGE} AS build
RUN ["apk", "add", "--no-cache", "musl-dev"]
WORKDIR /src
COPY . .
RUN ["cargo", "build", "--release", "--locked", "--package", "tminus-agent"]

FROM ${K6_IMAGE}
# k6 has another licence than tminus-agent, and is in this image unchanged.
LABEL org.opencontainers.image.licenses="Apache-2.0 AND AGPL-3.0-only"
COPY --from=build /src/target/release/tminus-agent /usr/local/bin/tminus-agent
# Otherwise, k6 tells its makers over the internet how it is used.
ENV K6_NO_USAGE_REPORT=true
# The k6 image's own user, by number: `runAsNonRoot` cannot check a name.
USER 12345:12345
ENTRYPOINT ["/usr/local/bin/tminus-agent", "--", "k6"]
