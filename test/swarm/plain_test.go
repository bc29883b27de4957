//go:build !full && !acceptance

package swarm

// A plain go test does not compile TestLifetime and its shop.
type lifetimeApp struct{}
