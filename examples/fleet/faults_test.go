//go:build (full || acceptance) && unix

package main

import (
	"io"
	"os"
	"syscall"
	"testing"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
)

func TestMain(m *testing.M) {
	if os.Getenv(faulttest.NodeVariable) == "" {
		os.Exit(m.Run())
	}
	go func() { // ends with the test, however that ends
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	main()
}

func TestTwinsAndPagesStayRightUnderFaults(t *testing.T) {
	tier.Need(t, tier.Faults)
	browser := openBrowser(t)
	checkIdlePage := idleBehindNginx(browser, t)
	cluster := faulttest.Start(t, os.Args[0], faulttest.Setup{Store: pgtest.New(t).URL(), Placement: "coordinator"})
	m := newModel(t, cluster)
	m.tabs = []tab{openTab(browser, t, m.nodes[1]), openTab(browser, t, behindNginx(t, m.nodes[0]))}
	m.check("the start")
	runPythonClient(t, m.nodes[2])

	m.changeDuring(0, func() { cluster.Restart(syscall.SIGKILL, 0) })
	m.check("kill -9")

	cluster.Freeze(1, func() { m.change(1) })
	before := m.check("a freeze")

	m.changeDuring(2, func() {
		for node := range 3 {
			cluster.Restart(syscall.SIGTERM, node)
		}
	})
	after := m.check("a rolling restart")
	for site, counted := range after {
		if !counted.Equal(before[site]) {
			t.Errorf("the rolling restart has reset %s: counted at %v, and again at %v", site, before[site], counted)
		}
	}
	m.tabs[1].screenshot()
	checkIdlePage()
}
