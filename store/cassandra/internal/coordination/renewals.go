package coordination

import (
	"bytes"
	"context"
	"time"

	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/cassandra/internal/cql"
	"github.com/troupe-go/troupe/store/driver"
)

// reservedTTLs is how far ahead, in TTLs, a transaction sets the bound of a ring lease.
const reservedTTLs = 10

// renewals extends ring leases with plain writes. Transactions on a ring's header run one at a time, so on a
// busy server those of a few nodes would take longer than their leases last.
//
// A renewal counts only if a quorum has it before the lease expires. A reader takes the time before it reads
// the renewals, so it misses none that counts for a lease that it finds expired.
type renewals struct {
	db      *cql.DB
	counted cql.Cache[leaseID, time.Time] // the expiry after this store's last renewal
}

type leaseID struct {
	ring   driver.TypeID
	runner string
	token  store.Token
}

func (s *renewals) partition(r driver.TypeID) cql.Partition {
	return cql.Partition{DB: s.db, Kind: "renewals", Ring: r}
}

// A renewal is the result of an attempt without a transaction.
type renewal int

const (
	notRenewed renewal = iota // a transaction must decide
	renewed
	renewedNearBound // a transaction should raise the bound
)

// planRenewal returns what a plain write achieves if it is in time.
func (l ringLease) planRenewal(token store.Token, note []byte, now time.Time, ttl time.Duration) renewal {
	unchanged := l.Token == token && bytes.Equal(l.Note, note)
	extends := now.Before(l.Expires) && l.Expires.Sub(now) <= ttl
	switch room := l.Until.Sub(now); {
	case !unchanged, !extends, room < ttl:
		return notRenewed
	case room < reservedTTLs/2*ttl:
		return renewedNearBound
	}
	return renewed
}

func (s *renewals) renew(ctx context.Context, id leaseID, note []byte, ttl time.Duration) (renewal, error) {
	var h RingHeader
	if _, err := RingPartition(s.db, id.ring).ReadAt(ctx, s.db.Quorum, &h); err != nil {
		return notRenewed, err
	}
	lease := h.Leases[id.runner].extended(s.counted.Get(id))
	began := time.Now()
	now, err := s.db.Now(ctx)
	if err != nil {
		return notRenewed, err
	}
	result := lease.planRenewal(id.token, note, now, ttl)
	if result == notRenewed {
		return notRenewed, nil
	}
	err = s.write(ctx, id, now.Add(ttl), ttl)
	late := time.Since(began) >= lease.Expires.Sub(now)
	if err != nil || late {
		return notRenewed, err
	}
	s.counted.Put(id, now.Add(ttl))
	return result, nil
}

// write uses the expiry as the timestamp, so that a delayed write does not replace a later one.
func (s *renewals) write(ctx context.Context, id leaseID, expires time.Time, ttl time.Duration) error {
	const insert = ` (kind, cluster, type, id, part, key, seq, checksum) VALUES (?,?,?,?,'renewal','',?,?) USING TTL ? AND TIMESTAMP ?`
	args := s.partition(id.ring).Args(int64(id.token), expires.UnixNano(), cql.Seconds(ttl+time.Hour), expires.UnixMicro())
	return cql.Unknown(s.db.Session.Query(`INSERT INTO `+s.db.Records+insert, args...).ExecContext(ctx))
}

// apply extends the leases of a header. It reads rows by token, and so passes none of the expired ones.
func (s *renewals) apply(ctx context.Context, r driver.TypeID, h *RingHeader) error {
	var tokens []int64
	runners := map[int64]string{}
	for runner, lease := range h.Leases {
		if lease.expiry().Before(lease.Until) {
			tokens = append(tokens, int64(lease.Token))
			runners[int64(lease.Token)] = runner
		}
	}
	if len(tokens) == 0 {
		return nil
	}
	const where = cql.InPartition + ` AND part = 'renewal' AND key = '' AND seq IN ?`
	it := s.db.Session.Query(`SELECT seq, checksum FROM `+s.db.Records+where, s.partition(r).Args(tokens)...).IterContext(ctx)
	var token, expires int64
	for it.Scan(&token, &expires) {
		runner := runners[token]
		h.Leases[runner] = h.Leases[runner].extended(time.Unix(0, expires).UTC())
	}
	return cql.Unknown(it.Close())
}
