//go:build full || acceptance

package postgres

import (
	"fmt"
	"testing"

	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/store/driver"
)

func TestErasingDeadLettersReadsOnlyTheEntitys(t *testing.T) {
	t.Parallel()
	const letters, erased = 20_000, 50
	c := Config{URL: pgtest.New(t).URL(), Schema: "troupe"}
	s, admin := connect(t, c), session(t, c)
	execute(t, admin, fmt.Sprintf(`
INSERT INTO troupe.inbox_dead_letters (due, sent, attempts, cluster, type, entity, recipient, key, reply_to, reminder, repeat, error, metadata, data)
SELECT 0, 0, 1, 'c', 't', i::text, '', '', '', '', '', '', '', '' FROM generate_series(1, %d) i`, letters))
	for i := range erased {
		must(t, s.EraseDeadLetters(t.Context(), driver.TypeID{Cluster: "c", Type: "t"}, fmt.Sprint(1+i)))
	}
	must(t, s.Close()) // a session reports its statistics when it ends
	const statistics = ` FROM pg_stat_user_tables WHERE relname = 'inbox_dead_letters'`
	eventually(t, "the deletions to be counted", func() bool { return scalar[int](t, admin, `SELECT n_tup_del`+statistics) == erased })
	if read := scalar[int](t, admin, `SELECT seq_tup_read + idx_tup_fetch`+statistics); read > erased {
		t.Errorf("erasing %d of %d dead letters has read %d rows", erased, letters, read)
	}
}
