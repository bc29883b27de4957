package cassandra

import (
	"cmp"
	"context"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
)

// A transaction that needs several reads would lose for ever against a writer that needs fewer. So after
// some conflicts it reserves the entity, by raising the version to a multiple of reservedStep. Other
// transactions then wait for the next version. Safety rests on the conditions alone.
const (
	reservedStep    = 1 << 20 // part of the stored format; about a second, since versions follow the clock
	reserveAfter    = 3       // conflicts
	reservationLife = 2 * time.Second
	renewAfter      = reservationLife / 4
)

// contention is the state of one caller's attempts at a transaction.
type contention struct {
	conflicts   int
	reservation int64 // the version that it has set, or 0
}

type entityVersion struct {
	partition
	version int64
}

func isReserved(version int64) bool { return version != 0 && version%reservedStep == 0 }

// nextReservation leaves room for the commits that are made before the reservation arrives.
func nextReservation(version int64) int64 { return (version/reservedStep + 2) * reservedStep }

// nextVersion returns a version that is not reserved.
func nextVersion(version int64, now time.Time) int64 {
	next := max(version+1, now.UnixMicro())
	if isReserved(next) {
		next++
	}
	return next
}

func (e *entity) holdsReservation() bool { return isReserved(e.version) && e.reservation == e.version }

// needsReservation is false for a purged entity, whose version must expire with its header.
func (e *entity) needsReservation() bool {
	return e.conflicts >= reserveAfter && !isReserved(e.version) && !e.mail.Purged
}

// readAfterConflict returns the entity for the next attempt, given that of the last one.
func (s *entities) readAfterConflict(ctx context.Context, last entity, level gocql.Consistency) (entity, error) {
	e, err := s.read(ctx, last.partition, level)
	if err != nil {
		return e, err
	}
	return s.noteConflict(ctx, last, e)
}

// noteConflict is readAfterConflict for an entity that was just read.
func (s *entities) noteConflict(ctx context.Context, last, e entity) (entity, error) {
	e.contention = contention{last.conflicts + 1, last.reservation}
	if !e.needsReservation() {
		return e, nil
	}
	version := nextReservation(e.version)
	applied, err := s.db.Transact(ctx, cql.Statement{
		CQL:  `UPDATE ` + s.db.Records + ` SET version = ?` + cql.InPartition + ` IF version < ?`,
		Args: append([]any{version}, e.Args(version)...),
	})
	if err != nil {
		return e, err
	}
	now, err := s.read(ctx, e.partition, s.db.Serial)
	if err != nil {
		return now, err
	}
	now.conflicts = e.conflicts
	if applied {
		now.reservation = version
	}
	return now, nil
}

// renewReservation reserves an entity, or reserves it again, unless it has changed. What e knows stays valid.
func (s *entities) renewReservation(ctx context.Context, e *entity) error {
	changed, err := s.awaitReservation(ctx, e)
	if changed || err != nil {
		return cmp.Or(err, cql.ErrChanged)
	}
	version := nextReservation(e.version)
	applied, err := s.db.Transact(ctx, cql.Statement{
		CQL:  `UPDATE ` + s.db.Records + ` SET version = ?` + cql.InPartition + ` IF version = ? AND mail = ?`,
		Args: append([]any{version}, e.Args(e.version, e.mailText)...),
	})
	if !applied || err != nil {
		return cmp.Or(err, cql.ErrChanged)
	}
	e.version, e.reservation = version, version
	s.remember(*e)
	return nil
}

// awaitReservation waits until another caller's reservation has ended or expired, and reports whether e
// is out of date. The time counts from this process's first wait, so requests with short timeouts add up.
func (s *entities) awaitReservation(ctx context.Context, e *entity) (changed bool, err error) {
	if !isReserved(e.version) || e.holdsReservation() || e.header.isPrepared() { // the holder waits for a prepared write
		return false, nil
	}
	key := entityVersion{e.partition, e.version}
	since := s.reservations.Get(key)
	if since.IsZero() {
		since = time.Now()
		s.reservations.Put(key, since)
	}
	for attempt := 0; time.Since(since) < reservationLife; attempt++ {
		cql.BackOff(ctx, attempt)
		version, err := e.ReadAt(ctx, s.db.Quorum, new(entityHeader))
		if err != nil || version != e.version {
			return true, err
		}
	}
	return false, nil
}

// endReservation is for a caller that turns out to need no transaction.
func (s *entities) endReservation(ctx context.Context, e entity) {
	if e.holdsReservation() {
		_, _ = s.run(ctx, begin(e)) // otherwise it expires
	}
}
