# Build from the repository root: docker build -f deploy/Dockerfile -t dadbot:dev .
# For another program, add --build-arg PACKAGE=./examples/quickstart. Without arguments, a program of
# package app then serves on port 8080 and keeps its SQLite file in the volume /data.
#
# For your own module, build from its directory with --build-arg PACKAGE=. instead. If its go.mod replaces
# Troupe with a clone, run "go mod vendor" before each build, because the build cannot see that clone.
FROM golang:1.26 AS build
ENV CGO_ENABLED=0 GOWORK=off
WORKDIR /src
COPY . .
ARG PACKAGE=./examples/dadbot
RUN --mount=type=cache,target=/go/pkg/mod \
	go build -trimpath -buildvcs=false -o /service "$PACKAGE" && mkdir -p /empty/data

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /service /service
COPY --from=build --chown=65532:65532 /empty/ /
USER 65532:65532
WORKDIR /data
VOLUME /data
ENV TROUPE_HTTP=:8080
EXPOSE 8080
ENTRYPOINT ["/service"]
