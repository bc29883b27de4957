// Package releasetest makes a node in a test publish another release. The node still runs the
// current code: test/compat has the tests with real released nodes.
package releasetest

import (
	"slices"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/release"
)

// Publish makes the node publish a release such as "0.7.0". Call it after cfg.Transport is set.
func Publish(cfg *troupe.Config, text string) {
	_, links := release.Resolve(cfg.Transport)
	cfg.Transport = release.Override{Transport: links, Release: text}
}

// Previous is the release before [release.Current].
const Previous = "0.11.0"

// Old makes the node publish the previous release. That closes the gate on all members.
func Old(cfg *troupe.Config) { Publish(cfg, Previous) }

// OldNodes is an option for package troupetest that applies [Old] to the nodes with these numbers.
func OldNodes(numbers ...int) func(int, *troupe.Config) {
	return func(i int, cfg *troupe.Config) {
		if slices.Contains(numbers, i) {
			Old(cfg)
		}
	}
}
