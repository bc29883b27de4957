package actor

import (
	"context"
	"errors"
	"log/slog"
	"time"
)

// errStoreUnknown equals store.ErrUnknown, which this package cannot import.
const errStoreUnknown = Error("store: outcome unknown")

// logFailure logs every failure of an actor, except that those of a database outage are throttled: it fails each entity
// that starts meanwhile, for the same reason.
func logFailure(ctx context.Context, s *System, log *slog.Logger, err error) {
	_, isPanic := errors.AsType[*panicked](err)
	if errors.Is(err, errStoreUnknown) && !isPanic {
		more, due := s.outages.Due(time.Now(), errStoreUnknown)
		if !due {
			return
		}
		log = log.With(slog.Int("more", more))
	}
	log.ErrorContext(ctx, "actor failed", attributes(err)...)
}
