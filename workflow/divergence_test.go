//go:build full || acceptance

package workflow_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// A logText collects what Sandboxes log.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func captureLog(t *testing.T) *logText {
	l, before := new(logText), slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(l, nil)))
	t.Cleanup(func() { slog.SetDefault(before) })
	return l
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func matches(t *testing.T, got any, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(fmt.Sprint(got)) {
		t.Errorf("got %q, want a match of %s", got, pattern)
	}
}

// chargeByFlag lets a flag choose between two charges.
func chargeByFlag(l *lab, flag *atomic.Bool, inStep bool) function {
	return func(w workflow.Ctx) (string, error) {
		useNew := flag.Load()
		if inStep {
			useNew = ok(workflow.Step(w, "flag", func(context.Context) (bool, error) { return flag.Load(), nil }))
		}
		check(l.do(w, map[bool]string{false: "old", true: "new"}[useNew]))
		return "", cmp.Or(workflow.Sleep(w, "packing", time.Hour), l.do(w, "ship"))
	}
}

const flagReport = `has not reached the stored steps \["old".*asked for "new" at workflow_test.go:\d+`

func TestADivergedRunStallsBeforeItsNextEffect(t *testing.T) {
	for _, accept := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			var flag atomic.Bool
			l.start(chargeByFlag(l, &flag, false))
			flag.Store(true)
			_, err := l.Result(t.Context(), "a")
			matches(t, err, flagReport)
			check(l.Retry(t.Context(), "a")) // the cause is still there
			matches(t, l.expect(workflow.Stalled, "old").Divergence, flagReport)
			if accept {
				ok(l.Skip(t.Context(), "a"))
				equal(t, l.expect(workflow.Succeeded, "old new ship").Divergence, "")
			} else {
				flag.Store(false)
				check(l.Retry(t.Context(), "a"))
				equal(t, l.expect(workflow.Succeeded, "old ship").Divergence, "")
			}
		})
	}
}

func TestAFlagInAStepMayChange(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var flag atomic.Bool
		log := captureLog(t)
		l.start(chargeByFlag(l, &flag, true))
		flag.Store(true)
		time.Sleep(time.Hour)
		equal(t, l.expect(workflow.Succeeded, "old ship").Divergence+log.String(), "")
	})
}

func TestWhyNamesADivergedRun(t *testing.T) {
	for _, option := range []workflow.Option{workflow.Version(0)} {
		synctest.Test(t, func(t *testing.T) {
			var flag atomic.Bool
			s := newSite(t, 1, chargeByFlag(new(lab), &flag, false), option)
			s.start("a")
			time.Sleep(time.Second)
			flag.Store(true)
			check(s.App(0).Wake(t.Context(), "a"))
			s.start("b")
			time.Sleep(20 * time.Second)
			matches(t, s.why(), flagReport)
			s.redeploy()
			matches(t, s.status("a").Divergence, flagReport)
			equal(t, s.status("b").Status, workflow.Waiting)
		})
	}
}

func TestAPaidOrderDoesNotExpireInAReplay(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		deadline := time.Now().Add(10 * time.Minute)
		order := func(now func(workflow.Ctx) time.Time) function {
			return func(w workflow.Ctx) (string, error) {
				l.undo(w, "refund")
				if now(w).After(deadline) {
					return "", errors.New("expired")
				}
				return "", cmp.Or(l.do(w, "charge"), workflow.Sleep(w, "packing", time.Hour))
			}
		}
		l.start(order(func(workflow.Ctx) time.Time { return time.Now() }))
		time.Sleep(time.Hour)
		matches(t, l.expect(workflow.Stalled, "charge").Error, `function at workflow_test.go:\d+ has not reached the stored steps \["charge" "packing"\]`)

		deadline = time.Now().Add(10 * time.Minute)
		l.deploy(order(func(w workflow.Ctx) time.Time { return workflow.Now(w, "placed") }))
		check(l.Retry(t.Context(), "a"))
		l.expect(workflow.Succeeded, "charge") // so the failure was not stored
		check(l.Start(t.Context(), "b", none))
		ok(l.Result(t.Context(), "b"))
	})
}

func TestASandboxReplaysAfterEveryStep(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		log := captureLog(t)
		l.start(func(w workflow.Ctx) (string, error) {
			w.Log().Info("began")
			slow := workflow.Go(w, func(w workflow.Ctx) (int, error) {
				return workflow.Step(w, "slow", func(context.Context) (int, error) {
					w.Log().Info("attempt")
					time.Sleep(time.Second)
					return 0, nil
				})
			})
			assigned := 0
			returned := ok(workflow.Step(w, "quote", func(context.Context) (int, error) { assigned = 500; return 500, nil }))
			w.Log().Info("quoted")
			charged := ok(workflow.Step(w, "charge", func(context.Context) (string, error) { return fmt.Sprint(assigned, returned), nil }))
			_, err := slow.Get(w)
			return charged, err
		})
		equal(t, ok(l.Result(t.Context(), "a")), "0 500")
		equal(t, strings.Count(log.String(), "\n"), 3)
	})
}

func TestCallsInTheOrderOfAMapDiverge(t *testing.T) {
	shares := map[string]int{}
	for i := range 30 {
		shares[fmt.Sprint("seller-", i)] = 1
	}
	for sorted, want := range map[bool]string{true: "^<nil>$", false: `call "pay \d+" at divergence_test.go:\d+ is stored for "stock/seller-\d+", but the replay asks for`} {
		inLab(t, func(t *testing.T, l *lab) {
			stocks := ok(Stocks.In(l.sandbox))
			l.start(func(w workflow.Ctx) (string, error) {
				sellers := slices.Collect(maps.Keys(shares))
				if sorted {
					slices.Sort(sellers)
				}
				for i, seller := range sellers {
					ok(workflow.Call(w, fmt.Sprint("pay ", i), Reserve, seller, 1))
				}
				return "", nil
			})
			_, err := l.Result(t.Context(), "a")
			matches(t, err, want)
			for seller := range shares {
				equal(t, ok(Reserve(t.Context(), stocks, seller, 0)) <= 1, true)
			}
		})
	}
}

func TestWhichDeploymentsDiverge(t *testing.T) {
	tills := entity.Stored[int]("till")
	nothing := func(*int, entity.Ctx, int) (int, error) { return 0, nil }
	debit, credit := entity.Method(tills, "debit", nothing), entity.Method(tills, "credit", nothing)
	type code struct {
		steps  string
		method entity.Op[int, int, int]
		signal *workflow.Signal[int]
	}
	for name, c := range map[string]struct {
		code
		stalls bool
	}{
		"reordered":      {code{"b a", debit, pong}, false},
		"versioned":      {code{"a versioned b", debit, pong}, false},
		"added":          {code{"a c b", debit, pong}, true},
		"removed":        {code{"a", debit, pong}, true},
		"another method": {code{"a b", credit, pong}, true},
		"another signal": {code{"a b", debit, workflow.NewSignal[int]("other")}, true},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				build := func(c code) function {
					return func(w workflow.Ctx) (string, error) {
						for step := range strings.FieldsSeq(c.steps) {
							if step != "versioned" || w.Version() > 0 {
								check(l.do(w, step))
							}
						}
						ok(workflow.Call(w, "call", c.method, w.ID(), 0))
						_, err := c.signal.Wait(w, "wait", time.Hour)
						return "", err
					}
				}
				ok(tills.In(l.sandbox))
				l.start(build(code{"a b", debit, pong}))
				exported := ok(l.Export(t.Context(), "a"))
				l.deploy(build(c.code), workflow.Version(1))
				check(l.Wake(t.Context(), "a"))
				time.Sleep(time.Minute)
				run, stalls := ok(l.Status(t.Context(), "a")), c.stalls
				equal(t, run.Status == workflow.Stalled, stalls)
				equal(t, run.Divergence != "", stalls)
				_, err := l.Replay(t.Context(), "copy", exported)
				equal(t, strings.Contains(fmt.Sprint(err), "diverged"), stalls)

				of06 := regexp.MustCompile(`,\s*"digest": ".*"`).ReplaceAll(exported, nil)
				run, _ = l.Replay(t.Context(), "as release 0.6.0 stores it", of06)
				equal(t, run.Divergence+string(run.Status), "waiting")
			})
		})
	}
}

func TestACompensationCanDiverge(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var flag atomic.Bool
		l.start(func(w workflow.Ctx) (string, error) {
			w.OnFailure("second", func(w workflow.Ctx) error { _, err := chargeByFlag(l, &flag, false)(w); return err })
			l.undo(w, "first")
			return "", errors.New("failed")
		})
		flag.Store(true)
		time.Sleep(time.Hour)
		matches(t, l.expect(workflow.Stalled, "first old").Divergence, flagReport)
	})
}

func TestABranchThatIsNeverAwaitedIsLogged(t *testing.T) {
	for how, want := range map[string]string{"get": "^$", "race": "^$", "fail": "^$", "forget": `never awaited.*step=mail.*workflow.Go at divergence_test.go:\d+`} {
		inLab(t, func(t *testing.T, l *lab) {
			log := captureLog(t)
			l.start(func(w workflow.Ctx) (_ string, err error) {
				mail := workflow.Go(w, func(w workflow.Ctx) (int, error) {
					return 0, cmp.Or(workflow.Sleep(w, "delay", time.Second), l.do(w, "mail"))
				})
				switch how {
				case "get":
					_, err = mail.Get(w)
				case "race":
					workflow.Race(w, "race", mail, sleepIn(w, "timeout", 0))
				case "fail":
					err = errors.New("failed")
				}
				return "", err
			})
			matches(t, log, want)
		})
	}
}

func TestAmountsInTheOrderOfAMapDiverge(t *testing.T) {
	amounts := map[int]bool{}
	for i := range 30 {
		amounts[1<<i] = true
	}
	inLab(t, func(t *testing.T, l *lab) {
		ok(Stocks.In(l.sandbox))
		l.start(func(w workflow.Ctx) (string, error) {
			for i, amount := range slices.Collect(maps.Keys(amounts)) {
				ok(workflow.Call(w, fmt.Sprint("pay ", i), Reserve, "ledger", amount))
			}
			return "", nil
		})
		matches(t, l.result(), `call "pay \d+" at divergence_test.go:\d+ is stored with another argument`)
	})
}

// passing returns a function that passes a value in a call, a child or a detached run, and then sleeps.
func passing[A any](l *lab, kind string, codec wire.Codec, value A) function {
	ledgers := entity.Stored[int]("ledger", entity.Codec(codec))
	book := entity.Method(ledgers, "book", func(*int, entity.Ctx, A) (int, error) { return 0, nil })
	child := workflow.New("payout", func(workflow.Ctx, A) (int, error) { return 0, nil }, workflow.Codec(codec))
	ok(ledgers.In(l.sandbox))
	ok(child.In(l.sandbox))
	return func(w workflow.Ctx) (string, error) {
		switch kind {
		case "call":
			ok(workflow.Call(w, "pay", book, w.ID(), value))
		case "child":
			ok(workflow.Child(w, "pay", child, w.ChildID("pay"), value))
		default:
			check(workflow.Detach(w, "pay", child, w.ChildID("pay"), value))
		}
		return "", workflow.Sleep(w, "packing", time.Hour)
	}
}

func TestWhichArgumentsDiverge(t *testing.T) {
	type before struct{ Shares map[string]int }
	type after struct {
		Note   string
		Shares map[string]int
	}
	shares := map[string]int{"ann": 1, "bob": 2, "cy": 3}
	for name, c := range map[string]struct {
		codec  wire.Codec
		value  after
		stalls bool
	}{
		"an unset field":         {wire.CBOR, after{Shares: shares}, false},
		"an unset field in JSON": {wire.JSON, after{Shares: shares}, false},
		"another value":          {wire.CBOR, after{}, true},
		"another value in JSON":  {wire.JSON, after{}, true},
		"encrypted":              {newRotating(), after{}, false}, // no digest may be stored
	} {
		for _, kind := range []string{"call", "child", "detach"} {
			t.Run(name+" "+kind, func(t *testing.T) {
				var exported []byte
				inLab(t, func(t *testing.T, l *lab) {
					l.start(passing(l, kind, c.codec, before{shares}))
					time.Sleep(time.Minute)
					exported = ok(l.Export(t.Context(), "a"))
					l.deploy(passing(l, kind, c.codec, c.value))
					equal(t, strings.Contains(l.result(), "another argument"), c.stalls)
					if c.stalls {
						ok(l.Skip(t.Context(), "a"))
					}
					ok(l.Result(t.Context(), "a"))
				})
				inLab(t, func(t *testing.T, l *lab) {
					time.Sleep(time.Second)
					l.deploy(passing(l, kind, c.codec, c.value))
					_, err := l.Replay(t.Context(), "a", exported)
					equal(t, err != nil, c.stalls)
					ok(l.Replay(t.Context(), "another ID", exported))
				})
			})
		}
	}
}

func TestASandboxReturnsEveryStallOfAStrictRun(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) { return "", cmp.Or(l.do(w, "pay"), l.do(w, "pay")) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := l.Result(ctx, "a")
		matches(t, err, `"pay" is used twice`)
	})
}

// A cachedRate has a private field that differs each time that it is decoded.
type cachedRate struct{ loaded int64 }

func (cachedRate) MarshalText() ([]byte, error) { return []byte("1.5"), nil }

func (r *cachedRate) UnmarshalText([]byte) error {
	r.loaded = time.Now().Unix()
	return nil
}

func TestAnArgumentWithTheSameEncodingDoesNotDiverge(t *testing.T) {
	for _, kind := range []string{"call", "child"} {
		inLab(t, func(t *testing.T, l *lab) {
			l.start(passing(l, kind, wire.JSON, cachedRate{}))
			equal(t, l.result(), "<nil>")
		})
	}
}
