//go:build full || acceptance

// Package e2e tests entities on real nodes against every store. It is separate so that no imported
// package has test dependencies on an SQL driver.
package e2e
