package main

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/discover"
	"github.com/troupe-go/troupe/k8s"
)

// pods applies -seeds k8s:SELECTOR. Without a store, a Kubernetes Lease resolves partitions.
func (f *nodeFlags) pods(selector string) (discover.Seeds, error) {
	c := &f.opts.house.Cluster
	api, err := k8s.New(k8s.Config{AccountDir: f.k8sAccount})
	if err != nil {
		return nil, badUsage("-seeds: %w", err)
	}
	if f.store == "" {
		c.Leases = api.Leases()
	}
	pods := api.Pods(selector, cmp.Or(portOf(c.Advertise), portOf(f.listen)))
	if err := pods.Validate(); err != nil {
		return nil, badUsage("-seeds: %w", err)
	}
	return pods, nil
}

// portOf returns 0 for a malformed address, which checkAddresses reports.
func portOf(address string) int {
	_, text, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(text)
	return port
}

// appVersion applies -version.
func (f *nodeFlags) appVersion() (string, error) {
	pod, isPod := strings.CutPrefix(f.version, "k8s:")
	if !isPod {
		return f.version, nil
	}
	api, err := k8s.New(k8s.Config{AccountDir: f.k8sAccount})
	if err != nil {
		return "", badUsage("-version: %w", err)
	}
	return api.Version(context.Background(), pod)
}
