// Package releasetest makes a node in a test publish another release. The node still runs the
// current code: test/compat has the tests with real released nodes.
package releasetest

import (
	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/release"
)

const (
	// Previous is the release before [release.Current]. The two cannot share a cluster.
	Previous = "0.13.0"
	// Next is the release after [release.Current]. The two can share a cluster.
	Next = "0.15.0"
)

// Publish makes the node publish a release such as "0.7.0". Call it after cfg.Transport is set.
func Publish(cfg *troupe.Config, text string) {
	_, links := release.Resolve(cfg.Transport)
	cfg.Transport = release.Override{Transport: links, Release: text}
}

// NextOn is an option for package troupetest that makes one node publish the release [Next].
func NextOn(node int) func(int, *troupe.Config) {
	return func(i int, cfg *troupe.Config) {
		if i == node {
			Publish(cfg, Next)
		}
	}
}
