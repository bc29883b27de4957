# Build from the repository root: docker build -f deploy/Dockerfile -t dadbot:dev .
FROM golang:1.26 AS build
ENV CGO_ENABLED=0 GOWORK=off
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN go build -trimpath -buildvcs=false -o /dadbot ./examples/dadbot

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /dadbot /dadbot
USER 65532:65532
ENTRYPOINT ["/dadbot"]
