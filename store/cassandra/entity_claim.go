package cassandra

import (
	"context"
	"errors"
	"time"

	gocql "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// claimLife is how long the claim of an entity that has stored nothing lasts. It only has to refuse the requests
// that earlier owners have begun. Later ones find the new epoch in the shard.
const claimLife = 24 * time.Hour

// claim reads the header and raises its epoch, if that is lower.
func (s stream) claim(ctx context.Context, epoch driver.Epoch) (cql.Versioned[entityHeader], error) {
	for attempt := 0; ; attempt++ {
		v, ttl, err := s.readHeader(ctx)
		if err == nil && v.Header.isPrepared() {
			if err := s.db.awaitPrepared(ctx, s.partition, v.Header.prepared); err != nil {
				return v, err
			}
			continue
		}
		if err != nil || epoch == (driver.Epoch{}) {
			return v, err
		}
		applied := epoch.Compare(v.Header.Epoch) <= 0
		if !applied {
			v.Header.Epoch = epoch
			applied, err = s.writeClaim(ctx, &v, ttl)
		}
		if err != nil {
			return v, err
		}
		if applied {
			err = s.sweep(ctx, &v)
			return v, err
		}
		cql.BackOff(ctx, attempt)
	}
}

// claimNew claims an entity only if it has no header. Such an entity has no events, results or mail either, so the
// claim replaces all reads of a load.
func (s *entities) claimNew(ctx context.Context, p partition, epoch driver.Epoch) (applied bool, err error) {
	v := cql.Versioned[entityHeader]{Header: entityHeader{Epoch: epoch}}
	applied, err = s.stream(p).writeClaim(ctx, &v, 0)
	if !applied || err != nil {
		return false, err
	}
	mail := mailHeader{Purged: true}
	e := entity{partition: p, version: v.Version, header: v.Header, mail: mail, mailText: string(cql.Encode(mail))}
	e.learn(timed, queue{})
	e.learn(dead, queue{})
	s.remember(e)
	return true, nil
}

// readHeader also returns the seconds until the header expires, or 0.
func (s stream) readHeader(ctx context.Context) (v cql.Versioned[entityHeader], ttl int, err error) {
	if err := s.db.Stopped(); err != nil {
		return v, 0, err
	}
	var text []byte
	err = s.db.Session.Query(`SELECT DISTINCT version, header, TTL(version) FROM `+s.db.Records+cql.InPartition, s.Args()...).
		Consistency(s.db.Serial).ScanContext(ctx, &v.Version, &text, &ttl)
	if err != nil && !errors.Is(err, gocql.ErrNotFound) {
		return v, 0, cql.Unknown(err)
	}
	err = cql.Decode(text, &v.Header)
	return v, ttl, err
}

// writeClaim lets the header of a missing or purged entity expire. Its version comes from the clock, so that
// no earlier one returns. The entity is marked as purged, which makes the next transaction write
// all columns again.
func (s stream) writeClaim(ctx context.Context, v *cql.Versioned[entityHeader], ttl int) (applied bool, err error) {
	old := v.Version
	if old != 0 && ttl == 0 {
		v.Version++
		return s.Swap(ctx, old, v.Header, nil)
	}
	v.Version = nextVersion(old, time.Now())
	columns, values := `version = ?, header = ?`, []any{max(ttl+1, cql.Seconds(claimLife)), v.Version, cql.Encode(v.Header)}
	if ttl < cql.Seconds(claimLife) {
		columns, values = columns+`, mail = ?`, append(values, cql.Encode(mailHeader{Purged: true}))
	}
	return s.db.Transact(ctx, cql.Statement{
		CQL:  `UPDATE ` + s.db.Records + ` USING TTL ? SET ` + columns + cql.InPartition + ` IF version = ?`,
		Args: append(values, s.Args(orNull(old))...),
	})
}
