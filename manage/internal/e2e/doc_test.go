//go:build full || acceptance

// Package e2e tests the management API and the dashboard with whole applications. In package manage's
// own tests, the browser's driver would make `go mod tidy` download it for every user.
package e2e
