// Package growth tests that a node's background work does not grow with its database.
package growth
