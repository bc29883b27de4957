package k8s

import (
	"context"

	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store"
)

// Importing this package lets package app take -seeds k8s:SELECTOR and -version k8s:POD.
func init() {
	drivers.KubernetesVersion = func(accountDir, pod string) (string, error) {
		api, err := New(Config{AccountDir: accountDir})
		if err != nil {
			return "", err
		}
		return api.Version(context.Background(), pod) // each request has a timeout
	}
	drivers.Kubernetes = func(accountDir, selector string, port int) (discover.Seeds, store.Leases, error) {
		api, err := New(Config{AccountDir: accountDir})
		if err != nil {
			return nil, nil, err
		}
		pods := api.Pods(selector, port)
		return pods, api.Leases(), pods.Validate()
	}
}
