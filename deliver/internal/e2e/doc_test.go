//go:build full || acceptance

// Package e2e tests durable messages and reminders on whole nodes. In package deliver's own tests, the
// cron parser would make `go mod tidy` download it for every user.
package e2e
