package limit

import (
	"slices"

	"github.com/troupe-go/troupe/internal/basics/sorting"
)

// reportPage bounds the tickets and the grants in one message.
const reportPage = 4096

// A Reporter is a client's side of the protocol. Each call of Report is followed by Answered or Failed.
type Reporter struct {
	client  Client
	tickets map[uint64]*Ticket
	held    int // of them
	lastID  uint64

	epoch    int64
	number   uint64
	accepted bool     // the arbiter has all earlier reports
	leaving  bool     // in the latest report
	unsent   []uint64 // tickets, the held ones first; some may have been removed
	removed  []uint64
}

// NewReporter returns a Reporter without tickets.
func NewReporter(c Client) *Reporter { return &Reporter{client: c, tickets: map[uint64]*Ticket{}} }

// Add asks for a permit, and returns the ticket's ID.
func (r *Reporter) Add(t Ticket) uint64 {
	r.lastID++
	t.ID = r.lastID
	r.tickets[t.ID] = &t
	if r.accepted {
		r.unsent = append(r.unsent, t.ID)
	}
	return t.ID
}

// Remove withdraws a ticket, or releases its permit.
func (r *Reporter) Remove(id uint64) {
	t := r.tickets[id]
	if t == nil {
		return
	}
	if t.Held {
		r.held--
	}
	delete(r.tickets, id)
	if r.accepted {
		r.removed = append(r.removed, id)
	}
}

// Held returns the number of tickets that hold a permit.
func (r *Reporter) Held() int { return r.held }

// Pending reports whether there are changes to report.
func (r *Reporter) Pending() bool { return len(r.unsent)+len(r.removed) > 0 }

// Report returns the next report. It leaves if mayLeave is set and there is no ticket.
func (r *Reporter) Report(room int, mayLeave bool) Report {
	r.number++
	r.leaving = mayLeave && len(r.tickets) == 0
	report := Report{Client: r.client, Epoch: r.epoch, Number: r.number, Reset: !r.accepted, Room: min(room, reportPage), Leave: r.leaving}
	if report.Reset {
		r.reset()
	}
	for ; len(r.unsent) > 0; r.unsent = r.unsent[1:] {
		t := r.tickets[r.unsent[0]]
		if t == nil {
			continue
		}
		if len(report.Added) == reportPage {
			report.More = t.Held
			break
		}
		report.Added = append(report.Added, *t)
	}
	n := min(len(r.removed), reportPage)
	report.Removed, r.removed = r.removed[:n:n], r.removed[n:]
	return report
}

func (r *Reporter) reset() {
	var held, waiting []uint64
	for _, id := range sorting.Keys(r.tickets) {
		if r.tickets[id].Held {
			held = append(held, id)
		} else {
			waiting = append(waiting, id)
		}
	}
	r.accepted, r.unsent, r.removed = true, slices.Concat(held, waiting), nil
}

// Answered returns the tickets that now hold a permit.
func (r *Reporter) Answered(a Answer) (granted []uint64) {
	r.epoch = max(r.epoch, a.Epoch)
	if !a.Accepted || r.leaving {
		r.Failed()
		return nil
	}
	for _, id := range a.Granted {
		if t := r.tickets[id]; t != nil {
			t.Held, granted = true, append(granted, id)
			r.held++
		}
	}
	return granted
}

// Failed makes the next report a reset.
func (r *Reporter) Failed() { r.accepted, r.unsent, r.removed = false, nil, nil }
