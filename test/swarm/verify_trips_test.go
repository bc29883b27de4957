package swarm

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// checkTrips retries the stalled trip, and compares each log and the bookings with the plan.
func (v *verifier) checkTrips() {
	for _, t := range v.trips {
		v.mustAnswer(t.id, func(ctx context.Context) error { return v.finishTrip(ctx, t) })
		log := v.logOf(tallyType, t.id)
		want, numbers := t.expectedLog(log)
		if !slices.Equal(log, want) {
			v.failf("run: %s (%s, %v) has logged %q, want %q", t.id, t.end, t.legs, log, want)
		} else if v.on["sql"] && t.end != workflow.Terminated { // that reports no results
			v.checkBookings(t, numbers)
		}
	}
}

func (v *verifier) finishTrip(ctx context.Context, t *trip) error {
	run, err := v.app.tripRuns.Status(ctx, t.id)
	if err == nil && run.Status != t.end {
		v.failf("status: %s is %s (%s), want %s", t.id, run.Status, run.Error, t.end)
	}
	if err != nil || run.Status != workflow.Stalled {
		return err
	}
	if err := v.app.tripRuns.Retry(ctx, t.id); err != nil {
		return err
	}
	_, err = v.app.tripRuns.Result(ctx, t.id)
	if entity.OutcomeOf(err) != entity.Rejected {
		v.failf("status: %s has ended with %v after a retry, want its failure", t.id, err)
	}
	return nil
}

// expectedLog returns the log that a trip must have, and the results of its legs. It takes from the actual log
// only what may vary: those results, the due time of a timeout, and how far a stopped run has come.
func (t *trip) expectedLog(log []string) (want, numbers []string) {
	values := map[string]string{}
	for _, entry := range log {
		name, value, _ := strings.Cut(entry, ": ")
		values[name] = value
	}
	stopped := t.end == workflow.Cancelled || t.end == workflow.Terminated
	for i := range t.legs {
		number, logged := values[fmt.Sprint("booked ", i)]
		if stopped && !logged {
			break
		}
		want, numbers = append(want, fmt.Sprintf("booked %d: %s", i, number)), append(numbers, number)
	}
	want = append(want, t.expectedSignals(values, stopped)...)
	if t.end == workflow.Terminated {
		return want, numbers
	}
	for i, number := range slices.Backward(numbers) {
		if t.end != workflow.Succeeded || t.legs[i].finally {
			want = append(want, fmt.Sprintf("undoing %d: %s", i, number), fmt.Sprintf("undone %d: %s", i, number))
		}
	}
	// A cancellation may come between a leg and its entry.
	if reported := strings.Fields(strings.Trim(values["end"], "[]")); stopped && len(reported) == len(numbers)+1 {
		numbers = append(numbers, reported[len(numbers)])
	}
	return append(want, fmt.Sprint("end: ", numbers)), numbers
}

// expectedSignals returns them in the order sent. One that was acknowledged before a timeout was due must win.
func (t *trip) expectedSignals(values map[string]string, stopped bool) (want []string) {
	for i := range tripSignals {
		due, err := strconv.ParseInt(values[fmt.Sprint("timeout ", i)], 10, 64)
		inTime := i < len(t.accepted) && t.accepted[i].UnixMicro() < due
		if err == nil && !inTime {
			return append(want, fmt.Sprintf("timeout %d: %d", i, due))
		}
		if stopped && values[fmt.Sprint("signal ", i)] == "" {
			break
		}
		want = append(want, fmt.Sprintf("signal %d: %[1]d", i))
	}
	return want
}

// checkBookings checks that exactly those attempts have committed whose results the run has got.
func (v *verifier) checkBookings(t *trip, numbers []string) {
	var want []string
	for i, number := range numbers {
		if t.legs[i].kind == "sql" {
			want = append(want, number)
		}
	}
	var got string
	err := v.bookings.QueryRowContext(v.ctx, `SELECT coalesce(group_concat(number ORDER BY number), '') FROM bookings WHERE trip = ?`, t.id).Scan(&got)
	if err != nil || got != strings.Join(want, ",") {
		v.failf("sql: %s has the results %v, and has committed [%s]: %v", t.id, want, got, err)
	}
}
