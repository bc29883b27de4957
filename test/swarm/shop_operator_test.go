//go:build full || acceptance

package swarm

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/workflow"
)

// A preview is the answer to the dry run of a restart or a skip.
type preview struct {
	Message, Revision  string
	Repeated, Accepted []workflow.StepInfo
	MayBeUndone        []string
}

var advisedStep = regexp.MustCompile(`dry run from (?:the beginning|"([^"]+)")`)

// pickOrder returns an order whose run has one of the statuses, or nil.
func (l *lifetime) pickOrder(random *rand.Rand, statuses ...workflow.Status) *order {
	ctx, cancel := context.WithTimeout(l.ctx, time.Second)
	defer cancel()
	runs, _ := collect(l.member(random).runs.Find(ctx, workflow.Filter{})) // after an error the operator does nothing
	runs = slices.DeleteFunc(runs, func(e workflow.Entry) bool { return !slices.Contains(statuses, e.Status) })
	if len(runs) == 0 {
		return nil
	}
	o := l.orderOf(pick(random, runs...).ID)
	l.locked(func() { o.operated = true })
	return o
}

func (l *lifetime) changeRun(random *rand.Rand, o *order, form url.Values, into any) (status int) {
	return l.member(random).operate(o.id, http.MethodPut, "/workflows/checkout/run?id="+o.id, form.Encode(), into)
}

func (l *lifetime) cancelOrder(random *rand.Rand) {
	if o := l.pickOrder(random, workflow.Running, workflow.Waiting, workflow.Failing, workflow.Stalled); o != nil {
		l.changeRun(random, o, url.Values{"operation": {"Cancel"}}, nil)
	}
}

// repairOrder has one or two operators work on the same run.
func (l *lifetime) repairOrder(random *rand.Rand) {
	o := l.pickOrder(random, workflow.Failed, workflow.Cancelled, workflow.Failing, workflow.Stalled)
	if o == nil {
		return
	}
	l.locked(func() { o.mended = o.mended || random.IntN(4) > 0 })
	for range 1 + random.IntN(2) {
		own := rand.New(rand.NewPCG(random.Uint64(), 0))
		l.clients.Go(func() {
			if own.IntN(4) == 0 {
				l.changeRun(own, o, url.Values{"operation": {pick(own, "Retry", "RetryNow")}}, nil)
			} else {
				l.restartOrder(own, o, pick(own, "", "", "", "", "reserve", "charge", "charge", "ship"))
			}
		})
	}
}

// restartOrder previews a restart, and confirms it after some thought. from may be empty. The operator follows the
// advice of a refusal, and goes back to the beginning if that would keep a step which may be undone. They give up
// a step of their own choice if the preview warns of it.
func (l *lifetime) restartOrder(random *rand.Rand, o *order, from string) {
	var shown preview
	form := url.Values{"operation": {"Restart"}, "dryRun": {"true"}, "from": {from}}
	status := l.changeRun(random, o, form, &shown)
	if strings.Contains(shown.Message, "use Retry") {
		l.freeOrder(random, o)
		return
	}
	previewFrom := func(step string) {
		shown = preview{}
		form.Set("from", step)
		form.Set("fromBeginning", fmt.Sprint(step == ""))
		status = l.changeRun(random, o, form, &shown)
	}
	if advice := advisedStep.FindStringSubmatch(shown.Message); advice != nil {
		previewFrom(advice[1])
		if len(shown.MayBeUndone) > 0 {
			previewFrom("")
		}
	} else if from != "" && len(shown.MayBeUndone) > 0 {
		return
	}
	if status != http.StatusOK {
		return
	}
	newKeys := []string{}
	for _, step := range shown.Repeated {
		if effect, _, _ := strings.Cut(step.Name, " "); step.Key != "" && l.balance(o.id, effect).standing() == 0 {
			newKeys = append(newKeys, step.Name)
		}
	}
	keys, _ := json.Marshal(newKeys)
	form.Del("dryRun")
	form.Set("operation", "RestartWithKeys")
	form.Set("newKeys", string(keys))
	form.Set("revision", shown.Revision)
	time.Sleep(pick(random, 0, 100*time.Millisecond, 2*time.Second))
	status = l.changeRun(random, o, form, nil)
	l.announce(o, status, shown.Repeated)
}

// freeOrder previews and skips the divergence of a stalled run. It retries a run that has none.
func (l *lifetime) freeOrder(random *rand.Rand, o *order) {
	var shown preview
	if l.changeRun(random, o, url.Values{"operation": {"Skip"}, "dryRun": {"true"}}, &shown) != http.StatusOK {
		l.changeRun(random, o, url.Values{"operation": {"Retry"}}, nil)
		return
	}
	l.announce(o, l.changeRun(random, o, url.Values{"operation": {"Skip"}, "revision": {shown.Revision}}, nil), shown.Accepted)
}

// announce records the steps of a preview, unless the change was refused.
func (l *lifetime) announce(o *order, status int, steps []workflow.StepInfo) {
	if status == http.StatusOK || status >= http.StatusInternalServerError {
		l.locked(func() {
			for _, step := range steps {
				o.announced[fmt.Sprint(step.Name, step.Began, step.Warning)] = true
			}
		})
	}
}
