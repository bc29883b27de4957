package gossip

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// An outbox collects the output of the current step, so that the packets of all parts stay in order.
type outbox struct {
	Output
	notes []Event // events that are no change of the membership; they follow those that are

	// These outlast a step.
	ignored [reasonCount]uint64
	stopped bool
}

// A rejection says why a message is ignored.
type rejection struct {
	reason Reason
	text   string // empty for the routine reasons, which are only counted
}

func rejectf(reason Reason, format string, args ...any) *rejection {
	return &rejection{reason, fmt.Sprintf(format, args...)}
}

func stopf(reason StopReason, format string, args ...any) *Stop {
	return &Stop{Reason: reason, Text: fmt.Sprintf(format, args...)}
}

func (o *outbox) send(to member.ID, msg Message) { o.Send = append(o.Send, Packet{to, msg}) }

func (o *outbox) sendAll(packets []Packet) { o.Send = append(o.Send, packets...) }

func (o *outbox) quarantine(nodes []member.ID) { o.Quarantine = append(o.Quarantine, nodes...) }

func (o *outbox) note(e Event) { o.notes = append(o.notes, e) }

func (o *outbox) stop(s *Stop) { o.Stop, o.stopped = s, true }

// ignore counts a message that is ignored.
func (o *outbox) ignore(why Reason) { o.ignored[why]++ }

// reject counts a message, and reports it if it suggests a misconfiguration.
func (o *outbox) reject(from member.ID, r *rejection) {
	o.ignore(r.reason)
	if r.text != "" {
		o.note(Ignored{from, r.reason, r.text})
	}
}

// otherCluster counts and reports a message from another cluster with the same name.
func (o *outbox) otherCluster(from member.ID, cluster member.ClusterID) {
	if cluster == 0 {
		o.reject(from, rejectf(Malformed, "a message of no cluster"))
		return
	}
	o.ignore(OtherID)
	o.note(OtherCluster{from, cluster})
}

// flush ends a step and returns its output.
func (o *outbox) flush(wake time.Time) Output {
	out := o.Output
	out.Events = append(out.Events, o.notes...)
	if !o.stopped {
		out.Wake = wake
	}
	o.Output, o.notes = Output{}, nil
	return out
}
