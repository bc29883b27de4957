//go:build full || acceptance

package workflow_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// Each charger is one run without end, which reports the version of its turn when it is stopped.
func TestRollingBackAStartVersionStrandsNoRun(t *testing.T) {
	bubble(t, "300 chargers", func(t *testing.T) {
		charge := func(w workflow.Ctx) (string, error) {
			stops, err := ping.Wait(w, fmt.Sprint("command ", w.Version()), entity.Forever)
			if err == nil && stops == 0 {
				err = workflow.Continue(w, none)
			}
			return fmt.Sprint(w.Version()), err
		}
		s := newSite(t, 3, charge, workflow.Version(1))
		deploy := func(options ...workflow.Option) {
			s.flow.Store(declare(charge, options...))
			s.redeploy()
		}
		for release, starts := range []int{1, 2, 1} {
			deploy(workflow.Version(2), workflow.StartVersion(starts))
			for i := range 100 {
				s.start(fmt.Sprint(100*release + i))
				equal(t, s.status(fmt.Sprint(100*release+i)).Version, starts)
			}
		}
		for i := range 300 {
			check(ping.Send(t.Context(), s.App(0).Runs, fmt.Sprint(i), 0))
		}
		time.Sleep(time.Minute)
		deploy(workflow.Version(1))
		for i := range 300 {
			check(ping.Send(t.Context(), s.App(0).Runs, fmt.Sprint(i), 1))
			equal(t, s.result(fmt.Sprint(i)), "1<nil>")
		}
	})
}

func TestARunThatWaitsForNewerCodeSaysSo(t *testing.T) {
	log := captureLog(t)
	inLab(t, func(t *testing.T, l *lab) {
		l.start(asFunction(sleepsADay), workflow.Version(2))
		l.deploy(asFunction(sleepsADay), workflow.Version(1))
		check(l.Cancel(t.Context(), "a"))
		contains(t, l.expect(workflow.Running, "").Error, "it has version 2")
		contains(t, log, "run waits for other code")
		_, err := declare(asFunction(sleepsADay), workflow.StartVersion(1)).In(l.sandbox)
		contains(t, err, "StartVersion is 1")
	})
}

func TestCheckNamesCodeThatDoesNotFitARun(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		charge := l.paired("charge")
		l.start(asFunction(inOrder(charge, sleepsADay)), workflow.Version(1))
		for _, c := range []struct {
			code    body
			version int
			want    string
		}{
			{inOrder(charge, sleepsADay), 1, "<nil>"},
			{inOrder(charge, sleepsADay, l.doing("ship")), 2, "<nil>"},
			{inOrder(charge, sleepsADay), 0, "it has version 1"},
			{inOrder(l.paired("pay"), sleepsADay), 1, "diverged"},
			{inOrder(charge, l.doing("audit"), sleepsADay), 1, "diverged"},
			{inOrder(l.doing("charge"), sleepsADay), 1, "no longer registered"},
			{func(workflow.Ctx) error { panic("no such field") }, 1, "no such field"},
			{func(workflow.Ctx) error { time.Sleep(time.Minute); return nil }, 1, "reached no step"},
		} {
			l.deploy(asFunction(c.code), workflow.Version(c.version))
			contains(t, l.Check(t.Context(), "a"), c.want)
			l.expect(workflow.Waiting, "charge")
		}
		is(t, l.Check(t.Context(), "b"), workflow.ErrNotFound)
	})
}
