package inbox

import (
	"math/rand/v2"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
)

const (
	// ErrGaveWay ends a transaction without effect, so that its entity's mailbox moves on. Its sender repeats it.
	ErrGaveWay = actor.Error("entity: the transaction gave way")
	// ErrUndeclared accompanies ErrGaveWay if a participant's node lacks the method. A stored message then waits
	// only as long as a deployment may take.
	ErrUndeclared = actor.Error("its node has other code")
)

// RetryAfter returns a random pause for a transaction of this age that has given way.
func RetryAfter(age time.Duration) time.Duration {
	return inboxstate.ConflictDelay(age, rand.Float64())
}
