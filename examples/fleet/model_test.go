//go:build (full || acceptance) && unix

package main

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
)

// A model changes simulated devices, and knows what the cluster and the pages must then show.
type model struct {
	t       *testing.T
	cluster *faulttest.Cluster
	nodes   []string
	devices []*simulator
	want    map[*simulator]*Twin // without versions
	tabs    []tab
}

func newModel(t *testing.T, cluster *faulttest.Cluster) *model {
	m := &model{t: t, cluster: cluster, want: map[*simulator]*Twin{}}
	cluster.Probes = []string{"/sites/site-0", "/sites/site-1", "/sites/site-2"}
	cluster.Recovered("start")
	for node := range 3 {
		address, _ := cluster.Addresses(node)
		m.nodes = append(m.nodes, "http://"+address)
	}
	m.devices = simulate(m.nodes, devicesPerSite)
	t.Cleanup(func() { disconnectAll(m.devices) })
	for _, d := range m.devices {
		m.want[d] = &Twin{Site: d.site, Online: true, Reported: Reading{Watts: d.watts}}
	}
	return m
}

// change gives a fifth of the devices a new mode while they are offline, and a fifth while they
// are online. Those that the previous round has left offline come back.
func (m *model) change(round int) {
	mode := fmt.Sprintf("<b>mode %d</b>", round)
	var changes sync.WaitGroup
	for i, d := range m.devices {
		want := m.want[d]
		switch {
		case !want.Online:
			d.connect()
			want.Online = true
			want.Reported.Mode = want.Desired.Mode
		case i%5 == round:
			d.disconnect()
			want.Online = false
			changes.Go(func() { m.desire(d, mode) })
		case i%5 == (round+2)%5:
			want.Reported.Mode = mode
			changes.Go(func() { m.desire(d, mode) })
		}
		time.Sleep(4 * time.Millisecond) // spreads the changes over the fault
	}
	changes.Wait()
}

func (m *model) changeDuring(round int, fault func()) {
	var changing sync.WaitGroup
	defer changing.Wait()
	changing.Go(func() { m.change(round) })
	time.Sleep(500 * time.Millisecond) // so that the fault meets changes in progress
	fault()
}

func (m *model) desire(d *simulator, mode string) {
	m.want[d].Desired.Mode = mode
	status := m.cluster.Request(d.path()+"/desired", fmt.Sprintf("%x", mode), fmt.Sprintf(`{"mode":%q}`, mode), new(struct{}))
	if status != http.StatusOK {
		m.t.Errorf("setting %s to %s: status %d", d.path(), mode, status)
	}
}

// check waits until every site, device, twin and page is right. It returns when each site was counted.
func (m *model) check(after string) map[string]time.Time {
	began := time.Now()
	counted := map[string]time.Time{}
	for site := range slices.Chunk(m.devices, devicesPerSite) {
		counted[site[0].site] = m.checkSite(site) // first, because reading a twin starts it
		for _, d := range site {
			m.checkDevice(d)
		}
		m.checkOnline(site)
	}
	sum, rows := m.expected(m.devices[:devicesPerSite])
	for _, b := range m.tabs {
		b.shows(sum, rows...)
	}
	m.t.Logf("all is right %v after %s", time.Since(began).Round(time.Millisecond), after)
	return counted
}

func (m *model) expected(site []*simulator) (sum Summary, rows []Device) {
	for _, d := range site {
		rows = append(rows, Device{d.name, *m.want[d]})
		sum.Devices++
		if m.want[d].Online {
			sum.Online++
			sum.Watts += d.watts
		}
	}
	return sum, rows
}

func (m *model) checkSite(site []*simulator) (counted time.Time) {
	want, _ := m.expected(site)
	eventually(m.t, func() error {
		var got Summary
		m.cluster.Request("/sites/"+site[0].site, "", "", &got)
		want.Counted = got.Counted
		return differs(site[0].site, got, want)
	})
	return want.Counted
}

func (m *model) checkOnline(site []*simulator) {
	want, _ := m.expected(site)
	eventually(m.t, func() error {
		var page struct{ Entries []struct{} }
		m.cluster.Request("/sites/"+site[0].site+"/online/true?limit=1000", "", "", &page)
		return differs("the online devices of "+site[0].site, len(page.Entries), want.Online)
	})
}

func (m *model) checkDevice(d *simulator) {
	want := *m.want[d]
	eventually(m.t, func() error {
		var got Twin
		m.cluster.Request(d.path(), "", "", &got)
		got.Version = 0
		return errors.Join(differs(d.path(), got, want), differs[any]("the mode of "+d.path(), d.mode.Load(), want.Reported.Mode))
	})
}

func differs[T comparable](what string, got, want T) error {
	if got != want {
		return fmt.Errorf("%s: %+v, want %+v", what, got, want)
	}
	return nil
}

// eventually ends the test unless check succeeds in time. A twin may take 75 s to drop the
// connections of a silent node.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	deadline := time.Now().Add(2 * time.Minute)
	err := check()
	for err != nil && time.Now().Before(deadline) && !t.Failed() {
		time.Sleep(200 * time.Millisecond)
		err = check()
	}
	must(t, err)
}
