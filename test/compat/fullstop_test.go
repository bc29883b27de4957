//go:build acceptance

package compat

import (
	"bufio"
	"io"
	"net"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/cluster/release"
)

// A memberNode is a process of testdata/member.
type memberNode struct {
	t       *testing.T
	version string
	cmd     *exec.Cmd
	input   io.WriteCloser

	up      chan struct{} // closed when address is set
	address string
	exited  chan struct{} // closed when err and log are complete
	err     error
	log     strings.Builder
}

func startMember(s site, version, flags string) *memberNode {
	t := s.t
	n := &memberNode{t: t, version: version, up: make(chan struct{}), exited: make(chan struct{})}
	n.cmd = s.command(t.Context(), version, flags)
	n.cmd.Stderr = &n.log
	output, err := n.cmd.StdoutPipe()
	check(t, err)
	n.input, err = n.cmd.StdinPipe()
	check(t, err)
	check(t, n.cmd.Start())
	go func() {
		defer close(n.exited)
		if lines := bufio.NewScanner(output); lines.Scan() {
			n.address = lines.Text()
			close(n.up)
		}
		n.err = n.cmd.Wait()
	}()
	t.Cleanup(func() { <-n.exited }) // the context has killed it, if it has not ended
	return n
}

// The states of a memberNode.
const (
	isUp      = "is up"
	hasExited = "has exited"
	isWaiting = "is waiting"
)

// stateWithin returns as soon as the node is up or has exited.
func (n *memberNode) stateWithin(limit time.Duration) string {
	select {
	case <-n.up:
		return isUp
	case <-n.exited:
		return hasExited
	case <-time.After(limit):
		return isWaiting
	}
}

func (n *memberNode) want(state string, limit time.Duration) {
	n.t.Helper()
	if got := n.stateWithin(limit); got != state {
		n.kill()
		n.t.Fatalf("the %s node %s within %v, want that it %s:\n%s", n.version, got, limit, state, &n.log)
	}
}

// wantRefused checks that the node fails with the advice in its error, and was never up.
func (n *memberNode) wantRefused() {
	n.t.Helper()
	n.want(hasExited, time.Minute)
	_, failure, _ := strings.Cut(n.log.String(), "the node has failed: ")
	// The error of a released call-only node has a fixed text, so the advice is in the warning before it.
	if n.version == previous && strings.Contains(n.cmd.String(), " -call-only") {
		failure = n.log.String()
	}
	if n.err == nil || !strings.Contains(failure, release.FullStopAdvice) {
		n.t.Fatalf("the %s node has ended with %v, want a failure with %q:\n%s", n.version, n.err, release.FullStopAdvice, &n.log)
	}
}

// leave fails the test if the node has not been running until now.
func (n *memberNode) leave() {
	n.t.Helper()
	check(n.t, n.input.Close())
	<-n.exited
	if n.err != nil {
		n.t.Fatalf("the %s node has ended with %v:\n%s", n.version, n.err, &n.log)
	}
}

func (n *memberNode) kill() {
	_ = n.cmd.Process.Kill() // it may have exited
	<-n.exited
}

// inBothDirections runs a test for an upgrade and for a rollback.
func inBothDirections(t *testing.T, test func(t *testing.T, from, to string)) {
	inParallel(t, "upgrade", func(t *testing.T) { test(t, previous, current) })
	inParallel(t, "rollback", func(t *testing.T) { test(t, current, previous) })
}

func siteWithoutStore(t *testing.T) site { return site{t: t, program: "member", dir: t.TempDir()} }

// refuseEachKindOfNode starts a cluster of one release, and then nodes of the other one.
func refuseEachKindOfNode(s site, from, to, links string) {
	running := startMember(s, from, links)
	running.want(isUp, time.Minute)
	if s.url == "" {
		links = "-seeds " + running.address
	}
	for _, flags := range []string{"", "-call-only", "-data-center west", "-heartbeat 2s", "-heartbeat 2s -join-anyway"} {
		s.t.Logf("the joiner has the flags %q", flags)
		startMember(s, to, links+" "+flags).wantRefused()
	}
	running.leave()
}

func TestAcceptanceReleasesRefuseEachOther(t *testing.T) {
	t.Parallel()
	inBothDirections(t, func(t *testing.T, from, to string) {
		inParallel(t, "seeds", func(t *testing.T) { refuseEachKindOfNode(siteWithoutStore(t), from, to, "") })
		inParallel(t, "store", func(t *testing.T) { refuseEachKindOfNode(onSQLite.newSite(t, "member"), from, to, "") })
		inParallel(t, "relayed", func(t *testing.T) { refuseEachKindOfNode(onPostgres.newSite(t, "member"), from, to, "-relayed") })
	})
}

// The first seed would bootstrap a second cluster if it took a refusal for silence.
func TestAcceptanceFirstSeedOfTheOtherReleaseIsRefused(t *testing.T) {
	t.Parallel()
	inBothDirections(t, func(t *testing.T, from, to string) {
		s := siteWithoutStore(t)
		running := startMember(s, from, "")
		running.want(isUp, time.Minute)
		// The member's port is free on the other loopback addresses.
		_, port, err := net.SplitHostPort(running.address)
		check(t, err)
		first, absent := "127.0.0.2:"+port, "127.0.0.3:"+port
		startMember(s, to, "-listen "+first+" -seeds "+first+","+absent+","+running.address).wantRefused()
		running.leave()
	})
}

func TestAcceptanceReleasesThatStartTogetherFormOneCluster(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, b backend) {
		s := b.newSite(t, "member")
		for range 3 {
			winner, loser := startMember(s, previous, ""), startMember(s, current, "")
			if winner.stateWithin(time.Minute) != isUp {
				winner, loser = loser, winner
			}
			winner.want(isUp, time.Minute)
			loser.wantRefused()
			winner.leave()
		}
	})
}

// Each node advertises an address that refuses connections, as that of a crashed node does.
func TestAcceptanceReleasesThatCannotConnectFormOneCluster(t *testing.T) {
	t.Parallel()
	const unreachable = "-listen 127.0.0.1:0 -advertise 127.0.0.2:0"
	const longerThanARegistration = 25 * time.Second
	inBothDirections(t, func(t *testing.T, from, to string) {
		s := onSQLite.newSite(t, "member")
		running := startMember(s, from, unreachable)
		running.want(isUp, time.Minute)
		waiting := startMember(s, to, unreachable)
		waiting.want(isWaiting, longerThanARegistration)
		running.leave()
		waiting.want(isUp, time.Minute)
		waiting.leave()
	})
}

// A call-only node is no member, so it is easily forgotten in a full stop.
func TestAcceptanceForgottenCallOnlyNodeStops(t *testing.T) {
	t.Parallel()
	inBothDirections(t, func(t *testing.T, from, to string) {
		s := onSQLite.newSite(t, "member")
		running, caller := startMember(s, from, ""), startMember(s, from, "-call-only")
		caller.want(isUp, time.Minute)
		running.leave()
		running = startMember(s, to, "")
		running.want(isUp, time.Minute)
		caller.up = nil // only its end matters now
		caller.wantRefused()
		running.leave()
	})
}

func TestAcceptanceTheOtherReleaseStartsAfterAFullStop(t *testing.T) {
	t.Parallel()
	const promptly = 10 * time.Second // less than a registration lasts
	inBothDirections(t, func(t *testing.T, from, to string) {
		for name, links := range map[string]string{"direct": "", "relayed": "-relayed"} {
			inParallel(t, name, func(t *testing.T) {
				s := onPostgres.newSite(t, "member")
				first := startMember(s, from, links)
				first.want(isUp, time.Minute)
				first.leave()
				afterLeave := startMember(s, to, links)
				afterLeave.want(isUp, promptly)
				afterLeave.kill()
				afterCrash := startMember(s, from, links)
				afterCrash.want(isUp, time.Minute)
				afterCrash.leave()
			})
		}
	})
}
