package verdict

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

var claimant = member.ID{Address: member.Address{Host: "claimant", Port: 1}, UID: 8}

func TestClaimSurvivesItsStoredForm(t *testing.T) {
	for _, dataCenter := range []string{"east", "us east/1 claims/100%"} {
		want := Entry{By: claimant, At: 5, Claims: dataCenter}
		if got, err := ParseEntry(want.String()); err != nil || !got.equal(want) {
			t.Errorf("ParseEntry(%q) = %+v, %v; want %+v", want, got, err, want)
		}
	}
}

// A member that took an old claim for a new one would stop, once the claim's writer has been replaced.
func TestClaimFromBeforeTheJoinIsNeverNew(t *testing.T) {
	now := time.Unix(1000, 0)
	claim := Entry{By: claimant, At: now.UnixNano(), Claims: "east"}
	closed := Entry{By: claimant, At: now.UnixNano() + 1}
	l := New(now, claimant, Summary{Position: 2, Latest: []string{claim.String(), closed.String()}})
	answer := func(slot int, state State, held Entry) []Entry {
		now = now.Add(time.Second)
		l.Answered(now, Answer{Request: Request{Slot: slot, Sent: now}, State: state, Held: held})
		return l.TakeClaims()
	}

	if got := answer(2, Free, Entry{}); len(got) > 0 || !l.LostClaim("east") {
		t.Fatalf("after a loss: new claims %v, lost %v; want none and true", got, l.LostClaim("east"))
	}
	if got := answer(1, Taken, claim); len(got) > 0 || l.LostClaim("east") {
		t.Fatalf("after the claim was read again: new claims %v, lost %v; want none and false", got, l.LostClaim("east"))
	}
	next := Entry{By: claimant, At: now.UnixNano(), Claims: "east"}
	if got := answer(2, Taken, next); !slices.EqualFunc(got, []Entry{next}, Entry.equal) {
		t.Errorf("new claims %v, want %v", got, next)
	}
}
