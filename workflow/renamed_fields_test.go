//go:build full || acceptance

package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/workflows/control"
	"github.com/troupe-go/troupe/internal/workflows/runentity"
	"github.com/troupe-go/troupe/internal/workflows/runlog"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

// The versions of a quote. Each declares its own type, so that the name stays the same.
var quoteVersions = map[string]func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager{
	"stored": func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager {
		type quote struct{ Cents, Tax, Legacy int }
		return deployQuote(t, l, where, quote{Cents: 250, Legacy: 1}, func(q quote) int { return q.Cents }, options)
	},
	"renamed": func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager {
		type quote struct{ Amount, Tax, Legacy int }
		return deployQuote(t, l, where, quote{}, func(q quote) int { return q.Amount }, options)
	},
	"renamed and kept": func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager {
		type quote struct {
			wire.Unknown
			Amount, Tax, Legacy int
		}
		return deployQuote(t, l, where, quote{}, func(q quote) int { return q.Amount }, options)
	},
	"renamed with another type": func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager {
		type quote struct {
			Amount      struct{ Cents int }
			Tax, Legacy int
		}
		return deployQuote(t, l, where, quote{}, func(q quote) int { return q.Amount.Cents }, options)
	},
	"tagged": func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager {
		type quote struct {
			Amount      int `json:"Cents"`
			Tax, Legacy int
		}
		return deployQuote(t, l, where, quote{}, func(q quote) int { return q.Amount }, options)
	},
	"added": func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager {
		type quote struct{ Cents, Tax, Legacy, Tip int }
		return deployQuote(t, l, where, quote{}, func(q quote) int { return q.Cents }, options)
	},
	"removed": func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager {
		type quote struct{ Cents, Tax int } // the stored input lacks Tax, which is zero
		return deployQuote(t, l, where, quote{}, func(q quote) int { return q.Cents }, options)
	},
}

// quotePlaces are the places from which a run of deployQuote can get its quote.
var quotePlaces = []string{"input", "send or start", "step", "call", "child", "signal"}

// undeclaredPlaces are those that no ledger covers. The tests of the others are in test/deploytest.
var undeclaredPlaces = []string{"step", "signal"}

// deployQuote deploys a workflow that gets a quote from somewhere, waits for a day, and then bills it. It starts
// the run "a" unless that exists.
func deployQuote[Q any](t *testing.T, l *lab, where string, value Q, cents func(Q) int, options []workflow.Option) *workflow.Manager {
	quoted := workflow.NewSignal[Q]("quoted")
	shops := entity.Stored[int]("shop")
	ask := entity.Method(shops, "ask", func(*int, entity.Ctx, int) (Q, error) { return value, nil })
	ok(shops.In(l.sandbox))
	child := workflow.New("child", func(workflow.Ctx, int) (Q, error) { return value, nil }, options...)
	ok(child.In(l.sandbox))
	runs := ok(workflow.New("billing", func(w workflow.Ctx, q Q) (int, error) {
		switch where {
		case "step":
			q = ok(workflow.Step(w, "quote", func(context.Context) (Q, error) { return value, nil }))
		case "call":
			q = ok(workflow.Call(w, "quote", ask, "shop", 0))
		case "child":
			q = ok(workflow.Child(w, "quote", child, "c", 0))
		case "signal":
			q = ok(quoted.Wait(w, "quote", entity.Forever))
		}
		check(sleepsADay(w))
		return 0, l.do(w, fmt.Sprint("bill ", cents(q)))
	}, options...).In(l.sandbox))
	l.sandbox.Restart()
	if _, err := runs.Status(t.Context(), "a"); errors.Is(err, workflow.ErrNotFound) {
		var input Q
		if where == "input" {
			input = value
		}
		if where == "send or start" {
			check(quoted.SendOrStart(t.Context(), runs, "a", value, input))
		} else {
			check(runs.Start(t.Context(), "a", input))
		}
		check(quoted.Send(t.Context(), runs, "a", value))
	}
	time.Sleep(time.Minute)
	return runs.Manager
}

func TestARenamedFieldStallsItsRun(t *testing.T) {
	for codecName, codec := range map[string]wire.Codec{"cbor": wire.CBOR, "json": wire.JSON, "encrypted": newRotating()} {
		for _, where := range undeclaredPlaces {
			for version, deploy := range quoteVersions {
				if version == "renamed and kept" && codecName == "json" { // wire.Unknown needs CBOR
					continue
				}
				t.Run(codecName+"/"+where+"/"+version, func(t *testing.T) {
					inLab(t, func(t *testing.T, l *lab) {
						quoteVersions["stored"](t, l, where, workflow.Codec(codec))
						runs := deploy(t, l, where, workflow.Codec(codec))
						time.Sleep(24 * time.Hour)
						want := "[bill 250]"
						if strings.HasPrefix(version, "renamed") {
							contains(t, ok(runs.Status(t.Context(), "a")).Error, `fields ["quote.Cents"], which the code seems to have renamed`)
							equal(t, fmt.Sprint(names(ok(runs.Skip(t.Context(), "a")))), "[quote.Cents]")
							want = "[bill 0]"
						} else if version == "removed" && where == "signal" {
							skipLackedField(t, runs, "quote.Legacy")
						}
						time.Sleep(time.Minute)
						equal(t, fmt.Sprint(l.executed()), want)
					})
				})
			}
		}
	}
}

// skipLackedField expects the run "a" to have stalled at a signal's field that counts as no rename, and lets it go on.
func skipLackedField(t *testing.T, runs *workflow.Manager, field string) {
	t.Helper()
	contains(t, ok(runs.Status(t.Context(), "a")).Error, fmt.Sprintf("fields [%q], which this build lacks", field))
	equal(t, fmt.Sprint(names(ok(runs.Skip(t.Context(), "a")))), "["+field+"]")
	time.Sleep(time.Minute)
}

func TestAnInputWithDataThatTheCodeLacksStallsItsRun(t *testing.T) {
	for codecName, codec := range map[string]wire.Codec{"cbor": wire.CBOR, "json": wire.JSON, "encrypted": newRotating()} {
		for _, where := range []string{"input", "send or start"} {
			for version, lacked := range map[string]string{"renamed": "Cents", "renamed with another type": "Cents", "removed": "Legacy", "tagged": "", "added": ""} {
				t.Run(codecName+"/"+where+"/"+version, func(t *testing.T) {
					inLab(t, func(t *testing.T, l *lab) {
						quoteVersions["stored"](t, l, where, workflow.Codec(codec))
						runs := quoteVersions[version](t, l, where, workflow.Codec(codec))
						time.Sleep(24 * time.Hour)
						if lacked != "" {
							contains(t, ok(runs.Status(t.Context(), "a")).Error, "the input has data in the field "+lacked)
							equal(t, fmt.Sprint(names(ok(runs.Skip(t.Context(), "a")))), "[quote."+lacked+"]")
						}
						time.Sleep(time.Minute)
						equal(t, fmt.Sprint(l.executed()), map[bool]string{true: "[bill 0]", false: "[bill 250]"}[lacked == "Cents"])
					})
				})
			}
		}
	}
}

func TestRemovedNamesAFieldOfOneStepOrSignal(t *testing.T) {
	for where, name := range map[string]string{"step": "quote", "signal": "quoted", "input": "billing"} {
		for selector, want := range map[string]string{"Cents": "[bill 0]", name + ":Cents": "[bill 0]", "other:Cents": "[]"} {
			inLab(t, func(t *testing.T, l *lab) {
				quoteVersions["stored"](t, l, where)
				quoteVersions["renamed"](t, l, where, workflow.Removed(selector))
				time.Sleep(25 * time.Hour)
				equal(t, where+" "+selector+" "+fmt.Sprint(l.executed()), where+" "+selector+" "+want)
			})
		}
	}
}

func TestARetryGoesOnOnceARenamedFieldHasItsKeyAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		quoteVersions["stored"](t, l, "step")
		contains(t, quoteVersions["renamed"](t, l, "step").Check(t.Context(), "a"), "seems to have renamed")
		time.Sleep(24 * time.Hour)
		check(quoteVersions["tagged"](t, l, "step").Retry(t.Context(), "a"))
		time.Sleep(time.Minute)
		equal(t, fmt.Sprint(l.executed()), "[bill 250]")
	})
}

// The stored values are written directly, so that the program declares only the new type.
func TestACheckDecodesTheUntakenSignals(t *testing.T) {
	type offer struct{ Amount int }
	workflow.NewSignal[offer]("offer")
	for want, stored := range map[string]any{
		"<nil>":                     map[string]int{"Amount": 250},
		"seems to have renamed":     map[string]int{"Cents": 250},
		"which this build lacks":    map[string]int{"Amount": 250, "Tax": 1},
		"decode the untaken signal": "text",
	} {
		inLab(t, func(t *testing.T, l *lab) {
			l.start(asFunction(sleepsADay))
			message := runlog.SignalMessage{Name: "offer", Value: ok(wire.CBOR.Append(nil, stored))}
			check(control.Client{Host: runentity.HostOf(l.sandbox.Component, "test")}.Signal(t.Context(), "a", message))
			contains(t, l.Check(t.Context(), "a"), want)
		})
	}
}

func TestAFieldThatIsRemovedBesideAnOmittedOneIsNoRename(t *testing.T) {
	type deployment = func(*testing.T, *lab, string, ...workflow.Option) *workflow.Manager
	stored := func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager {
		type quote struct {
			Cents, Legacy int
			Tip           int `json:",omitempty"`
		}
		return deployQuote(t, l, where, quote{Cents: 250, Legacy: 1}, func(q quote) int { return q.Cents }, options)
	}
	for want, deploy := range map[string]deployment{
		"[bill 250]": func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager {
			type quote struct {
				Cents int
				Tip   int `json:",omitempty"`
			}
			return deployQuote(t, l, where, quote{}, func(q quote) int { return q.Cents }, options)
		},
		"[]": func(t *testing.T, l *lab, where string, options ...workflow.Option) *workflow.Manager {
			type quote struct {
				Legacy      int
				Amount, Tip int `json:",omitempty"`
			}
			return deployQuote(t, l, where, quote{}, func(q quote) int { return q.Amount }, options)
		},
	} {
		for _, codec := range []wire.Codec{wire.CBOR, wire.JSON} {
			for _, where := range undeclaredPlaces {
				t.Run(codec.Name()+"/"+where+"/"+want, func(t *testing.T) {
					inLab(t, func(t *testing.T, l *lab) {
						stored(t, l, where, workflow.Codec(codec))
						runs := deploy(t, l, where, workflow.Codec(codec))
						time.Sleep(25 * time.Hour)
						if where == "signal" && want != "[]" {
							skipLackedField(t, runs, "quote.Legacy")
						}
						equal(t, fmt.Sprint(l.executed()), want)
					})
				})
			}
		}
	}
}

// A value can have a field of another build that it has only kept, as an entity's state does after a rollback.
func TestAKeptFieldOfAnotherBuildStallsNoRun(t *testing.T) {
	type quote struct {
		wire.Unknown
		Cents int
		Tax   int `cbor:",omitempty"`
	}
	value := decodedAs[quote](tippedQuote)
	inEachPlace(t, quotePlaces, func(t *testing.T, l *lab, where string, options []workflow.Option) {
		runs := deployQuote(t, l, where, value, func(q quote) int { return q.Cents }, options)
		check(runs.Check(t.Context(), "a"))
		l.sandbox.Restart()
		time.Sleep(25 * time.Hour)
		equal(t, ok(runs.Status(t.Context(), "a")).Error, "")
		equal(t, fmt.Sprint(l.executed()), "[bill 250]")
	})
}

// inEachPlace runs a test for each place, with the default codec and with one that encrypts.
func inEachPlace(t *testing.T, places []string, test func(t *testing.T, l *lab, where string, options []workflow.Option)) {
	for name, codec := range map[string]wire.Codec{"cbor": wire.CBOR, "encrypted": newRotating()} {
		for _, where := range places {
			t.Run(name+"/"+where, func(t *testing.T) {
				inLab(t, func(t *testing.T, l *lab) { test(t, l, where, []workflow.Option{workflow.Codec(codec)}) })
			})
		}
	}
}

// A call's large result also lacks its zero fields that have no omitempty.
func TestANestedKeptFieldInALargeValueStallsNoRun(t *testing.T) {
	type line struct {
		wire.Unknown
		Cents, Tax int
	}
	type quote struct {
		Note  string
		Lines map[string][]line
	}
	kept := decodedAs[line](tippedQuote)
	value := quote{Note: strings.Repeat("n", entity.MaxTaskData-200), Lines: map[string][]line{"a": {{}, kept}}}
	for _, where := range []string{"call", "child", "signal"} {
		t.Run(where, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				deployQuote(t, l, where, value, func(q quote) int {
					equal(t, q.Lines["a"][1], kept)
					return q.Lines["a"][1].Cents
				}, nil)
				time.Sleep(25 * time.Hour)
				equal(t, fmt.Sprint(l.executed()), "[bill 250]")
			})
		})
	}
}

// These values reach their run by other routes than those of deployQuote.
func TestAKeptFieldStallsNoRunOnAnyRoute(t *testing.T) {
	type quote struct {
		wire.Unknown
		Cents int
		Tax   int `cbor:",omitempty"`
	}
	value := decodedAs[quote](tippedQuote)
	inLab(t, func(t *testing.T, l *lab) {
		ctx, quoted := t.Context(), workflow.NewSignal[quote]("kept-quote")
		codec := entity.Codec(newRotating())
		shops := entity.Stored[int]("shop", codec)
		returns := func(*int, entity.Ctx, int) (quote, error) { return value, nil }
		encrypted, atomic := entity.Method(shops, "ask", returns), entity.Transaction(shops, "reserve", returns)
		ok(shops.In(l.sandbox))
		child := workflow.New("child", func(workflow.Ctx, int) (quote, error) { return value, nil })
		children := ok(child.In(l.sandbox))
		runs := ok(workflow.New("billing", func(w workflow.Ctx, turn int) (int, error) {
			if turn == 0 { // the signals wait for the next turn
				check(sleepsADay(w))
				return 0, workflow.Continue(w, 1)
			}
			return 0, l.do(w, fmt.Sprint("bill ",
				ok(quoted.Wait(w, "with the start", entity.Forever)).Cents,
				ok(quoted.Wait(w, "from a method", entity.Forever)).Cents,
				ok(workflow.Call(w, "encrypted", encrypted, "shop", 0)).Cents,
				ok(workflow.Call(w, "transaction", atomic, "shop", 0)).Cents,
				ok(workflow.Child(w, "finished before", child, "c", 0)).Cents))
		}).In(l.sandbox))
		senders := entity.Stored[int]("sender")
		send := entity.Method(senders, "send", func(_ *int, c entity.Ctx, _ int) (int, error) { return 0, quoted.Send(c, runs, "a", value) })

		check(children.Start(ctx, "c", 0))
		check(quoted.SendOrStart(ctx, runs, "a", 0, value))
		ok(send(ctx, ok(senders.In(l.sandbox)), "a", 0))
		time.Sleep(time.Minute)
		equal(t, ok(runs.Status(ctx, "a")).Untaken, 2)
		check(runs.Check(ctx, "a"))
		l.sandbox.Restart()
		time.Sleep(25 * time.Hour)
		equal(t, ok(runs.Status(ctx, "a")).Error, "")
		equal(t, fmt.Sprint(l.executed()), "[bill 250 250 250 250 250]")
	})
}

func TestARenameBesideAKeptFieldStallsItsRun(t *testing.T) {
	inEachPlace(t, undeclaredPlaces, func(t *testing.T, l *lab, where string, options []workflow.Option) {
		{
			type quote struct {
				wire.Unknown
				Cents, Tax int `cbor:",omitempty"`
			}
			deployQuote(t, l, where, decodedAs[quote](tippedQuote), func(q quote) int { return q.Cents }, options)
		}
		type quote struct {
			wire.Unknown
			Amount, Tax int `cbor:",omitempty"`
		}
		runs := deployQuote(t, l, where, quote{}, func(q quote) int { return q.Amount }, options)
		time.Sleep(25 * time.Hour)
		contains(t, ok(runs.Status(t.Context(), "a")).Error, "quote.Cents")
		equal(t, fmt.Sprint(l.executed()), "[]")
	})
}

// The keys of the build that takes a signal must not pass for those of its sender.
func TestARenameBeforeASignalWithAKeptFieldIsTakenStallsItsRun(t *testing.T) {
	type quote struct {
		wire.Unknown
		Amount int `cbor:",omitempty"`
	}
	quoted := workflow.NewSignal[quote]("renamed-quote")
	inLab(t, func(t *testing.T, l *lab) {
		runs := ok(workflow.New("billing", func(w workflow.Ctx, _ int) (quote, error) {
			return quoted.Wait(w, "quote", entity.Forever)
		}).In(l.sandbox))
		type quote struct {
			wire.Unknown
			Cents int `cbor:",omitempty"`
		}
		check(workflow.NewSignal[quote]("renamed-quote").SendOrStart(t.Context(), runs, "a", 0, decodedAs[quote](tippedQuote)))
		time.Sleep(time.Minute)
		contains(t, ok(runs.Status(t.Context(), "a")).Error, "quote.Cents")
	})
}

// tippedQuote is what a build with the field Tip has written.
var tippedQuote = map[string]int{"Cents": 250, "Tip": 10}

func decodedAs[T any](written any) (value T) {
	check(wire.CBOR.Decode(ok(wire.CBOR.Append(nil, written)), &value))
	return value
}

// An omitted field can be the new name of a stored one only if it could hold its data.
func TestAnOmittedFieldIsComparedWithStoredText(t *testing.T) {
	type before struct {
		Cents int
		Email string `cbor:",omitempty"`
	}
	for _, where := range undeclaredPlaces {
		deployBefore := func(t *testing.T, l *lab) {
			deployQuote(t, l, where, before{250, "ann@example.com"}, func(q before) int { return q.Cents }, nil)
		}
		t.Run("renamed/"+where, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				deployBefore(t, l)
				type quote struct {
					Cents   int
					Address string `cbor:",omitempty"`
				}
				runs := deployQuote(t, l, where, quote{}, func(q quote) int { return q.Cents }, nil)
				time.Sleep(25 * time.Hour)
				contains(t, ok(runs.Status(t.Context(), "a")).Error, "quote.Email")
				equal(t, fmt.Sprint(l.executed()), "[]")
			})
		})
		t.Run("removed beside a number/"+where, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				deployBefore(t, l)
				type quote struct {
					Cents int
					Tax   int `cbor:",omitempty"`
				}
				runs := deployQuote(t, l, where, quote{}, func(q quote) int { return q.Cents }, nil)
				time.Sleep(25 * time.Hour)
				if where == "signal" {
					skipLackedField(t, runs, "quote.Email")
				}
				equal(t, fmt.Sprint(l.executed()), "[bill 250]")
			})
		})
	}
}

func TestARetriedSignalMatchesInABuildThatOnlyKeepsAField(t *testing.T) {
	for _, codec := range []wire.Codec{wire.CBOR, newRotating()} {
		inLab(t, func(t *testing.T, l *lab) {
			{
				type quote struct {
					Cents, Tax, Tip int `cbor:",omitempty"`
				}
				sendQuoteOnce(t, l, codec, decodedAs[quote](tippedQuote))
			}
			type quote struct {
				wire.Unknown
				Cents, Tax int `cbor:",omitempty"`
			}
			sendQuoteOnce(t, l, codec, decodedAs[quote](tippedQuote))
		})
	}
}

// sendQuoteOnce deploys a workflow, and sends a quote in both ways, each with a fixed idempotency key.
func sendQuoteOnce[Q any](t *testing.T, l *lab, codec wire.Codec, value Q) {
	quoted := workflow.NewSignal[Q]("quoted")
	runs := ok(workflow.New("billing", func(w workflow.Ctx, _ Q) (int, error) { return 0, sleepsADay(w) }, workflow.Codec(codec)).In(l.sandbox))
	l.sandbox.Restart()
	check(quoted.SendOrStart(entity.WithKey(t.Context(), "first"), runs, "a", value, value))
	check(quoted.Send(entity.WithKey(t.Context(), "second"), runs, "a", value))
	equal(t, ok(runs.Status(t.Context(), "a")).Untaken, 2)
}

func TestARenamedFieldInTheInputOfSendOrStartStallsItsRun(t *testing.T) {
	type quote struct{ Amount int }
	inLab(t, func(t *testing.T, l *lab) {
		runs := ok(workflow.New("billing", func(_ workflow.Ctx, q quote) (int, error) { return q.Amount, nil }).In(l.sandbox))
		host := runentity.HostOf(l.sandbox.Component, "billing")
		request := runentity.SignalOrStart{Input: ok(wire.CBOR.Append(nil, map[string]int{"Cents": 250}))}
		signal := runlog.SignalMessage{Name: "go", Value: ok(wire.CBOR.Append(nil, 1))}
		request.Signal = signal.Encode()
		ok(control.Send(t.Context(), host, host.Type.SignalOrStart, "a", request))
		time.Sleep(time.Minute)
		contains(t, ok(runs.Status(t.Context(), "a")).Error, "the input has data in the field Cents")
	})
}
