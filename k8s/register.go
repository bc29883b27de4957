package k8s

import (
	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store"
)

// Importing this package lets package app take -seeds k8s:SELECTOR.
func init() {
	drivers.Kubernetes = func(accountDir, selector string, port int) (discover.Seeds, store.Leases, error) {
		api, err := New(Config{AccountDir: accountDir})
		if err != nil {
			return nil, nil, err
		}
		pods := api.Pods(selector, port)
		return pods, api.Leases(), pods.Validate()
	}
}
