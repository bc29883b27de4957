module github.com/troupe-go/troupe/test/chaos

go 1.26.0

replace github.com/troupe-go/troupe => ../../

require (
	github.com/google/uuid v1.6.0
	github.com/troupe-go/troupe v0.0.0
	golang.org/x/sys v0.51.0
)

require (
	github.com/fxamacker/cbor/v2 v2.10.0 // indirect
	github.com/ncruces/go-sqlite3 v0.39.0 // indirect
	github.com/ncruces/go-sqlite3-wasm/v6 v6.8.35500 // indirect
	github.com/ncruces/julianday v1.0.0 // indirect
	github.com/quic-go/quic-go v0.67.0 // indirect
	github.com/x448/float16 v0.8.4 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/crypto v0.60.0 // indirect
	golang.org/x/net v0.64.0 // indirect
)
