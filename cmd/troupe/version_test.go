package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/internal/cluster/release"
	"github.com/troupe-go/troupe/internal/cluster/release/releasetest"
)

func TestReleasesAreShown(t *testing.T) {
	const current, next = release.Current, releasetest.Next
	withCluster(t, 3, func(c *cluster) {
		c.want("version", 0, "troupe "+current+" members of "+current+": 2 members of "+next+": 1")
		c.want("version --json", 0, `{"cli":"`+current+`","members":{`, `"`+next+`":1`, `"`+current+`":2`)
		c.want("version --addr nowhere", 0, "troupe "+current, "not shown")
		c.want("members", 0, "RELEASE", current+" leader", next)
		c.want("members --json", 0, `"release":"`+current+`"`)

		request, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, "http://0/ops/cluster/members", nil)
		c.check(err)
		response, err := c.RoundTrip(request)
		c.check(err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		c.check(err)
		if n := strings.Count(string(body), `"release":"`+current+`"`); n != 2 {
			c.t.Errorf("%d members have this release in %s, want 2", n, body)
		}
	}, releasetest.NextOn(2))
}

func TestMembersShowTheApplicationsVersion(t *testing.T) {
	withCluster(t, 3, func(c *cluster) {
		c.want("members", 0, "version 7.1.0")
		c.want("members --json", 0, `"version":"7.1.0"`)
	}, func(_ int, cfg *troupe.Config) { cfg.AppVersion = "7.1.0" })
}
