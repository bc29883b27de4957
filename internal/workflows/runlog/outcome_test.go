package runlog

import (
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
)

// Release 0.11.0 stores a refusal in the same way whether or not a crash has interrupted an earlier attempt.
func TestOnlyARefusalThatIsStoredAsFreshCountsAsRejected(t *testing.T) {
	refusal := Encode(&Ended{StepInfo: StepInfo{Step: "charge", Kind: KindStep}, Attempt: 1, Permanent: true, Error: wire.AppendError(nil, entity.Error("declined"))})
	for turn, want := range []entity.Outcome{entity.Unknown, entity.Rejected} {
		refusal.Turn = turn
		if got := (&Step{End: refusal.ended()}).Outcome(); got != want {
			t.Errorf("with the stored flag %d, the outcome is %v, want %v", turn, got, want)
		}
	}
}
