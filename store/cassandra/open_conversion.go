package cassandra

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/internal/storage/drivers"
)

// Releases up to 0.12.0 had a basic mode, which used only the tables of schema.cql. The entities that it has written
// are in no list, and their events are in no feed, until [Store.Index] has passed over them. Nodes refuse such a keyspace
// until then, because listings and projections would silently miss those entities.

var errUnconverted = fmt.Errorf("the keyspace was used without features=all, and must be converted after all nodes have stopped: %w", drivers.ErrNotMigrated)

// beginConversion marks a keyspace of the basic mode as unconverted, unless it is empty.
func (db *database) beginConversion(ctx context.Context, set settings) error {
	empty, err := db.isEmpty(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("check whether the keyspace has data: %w", err)
	case empty:
		return nil
	case !set.converts:
		return errUnconverted
	}
	return db.setConverting(ctx, true)
}

// checkConverted refuses a keyspace whose conversion is running or was interrupted.
func (db *database) checkConverted(ctx context.Context, set settings) error {
	var h conversionHeader
	if _, err := db.conversion().ReadAt(ctx, db.Quorum, &h); err != nil {
		return fmt.Errorf("check for an unfinished conversion: %w", err)
	}
	if h.Unfinished && !set.converts {
		return errUnconverted
	}
	return nil
}

// isEmpty reads only troupe_records, because the other tables hold nothing without a partition there.
func (db *database) isEmpty(ctx context.Context) (bool, error) {
	it := db.Session.Query(`SELECT DISTINCT kind, cluster, type, id FROM ` + db.Records + ` LIMIT 2`).IterContext(ctx)
	empty := true
	for kind := ""; it.Scan(&kind, nil, nil, nil); {
		empty = empty && kind == dataCentersKind
	}
	return empty, it.Close()
}
