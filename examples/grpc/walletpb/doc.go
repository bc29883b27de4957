// Package walletpb has the code that protoc-gen-go and protoc-gen-connect-go generate from wallet.proto.
package walletpb

//go:generate protoc --go_out=paths=source_relative:. --connect-go_out=paths=source_relative,package_suffix=,simple:. wallet.proto
