//go:build full || acceptance

// Package e2e tests package projection. It is separate because `go mod tidy` downloads what the
// tests of an imported package need, and these need the SQL drivers.
package e2e
