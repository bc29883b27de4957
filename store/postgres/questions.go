package postgres

import (
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/storage/marker"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// The columns of journal_read_all.
const (
	questionColumn = iota
	kindColumn
	seqColumn
	checksumColumn
	nameColumn
	valueColumn
	columnA
	columnB
	keyColumn
)

// questions has the arguments of journal_read_all, and passes each row of its result to the one who has asked. See migration 25.
type questions struct {
	cluster                   string
	payload                   []byte
	loads, results, shardKeys rows
	ascending, descending     rows

	asked   []question
	current *reading
	// ifLarge, if the current reading sets it, is called for its next questions if their answers exceed their share. The reading
	// then still counts as complete.
	ifLarge func()
}

type question struct {
	of      *reading
	take    func(*textRow)
	ifLarge func()
}

func (all *questions) add(r *reading) {
	all.current, all.ifLarge = r, nil
	r.ask(all)
}

// ask begins the row of a question.
func (all *questions) ask(list *rows, take func(*textRow)) *rows {
	all.asked = append(all.asked, question{all.current, take, all.ifLarge})
	return list.row().index(len(all.asked) - 1)
}

// addTo appends the statement. share bounds the bytes of each answer.
func (all *questions) addTo(q *script, share int) {
	var row textRow
	lists := []rows{all.loads, all.results, all.shardKeys, all.ascending, all.descending}
	args := argumentList{all.cluster, all.payload, lists, number(driver.PageBytes), number(share)}
	q.addCall(`SELECT * FROM $1`, functionCall{"journal_read_all", args}).raw = func(values [][]byte) error {
		row.values = values
		one := all.asked[row.int(questionColumn)]
		switch {
		case string(values[kindColumn]) != "large":
			one.take(&row)
		case one.ifLarge != nil:
			one.ifLarge()
		default:
			one.of.incomplete = true
		}
		return row.err
	}
}

func (all *questions) load(typ string, q driver.Query, h *driver.History) {
	*h = driver.History{}
	key := q.Key
	if key == "" {
		q.ListKeys = 0
	} else {
		h.Result = new(driver.Result)
	}
	if onlyList := q.ListKeys > 0 && key == marker.NoKey; key != "" && !onlyList {
		all.result(typ, q.Entity, key, h.Result)
	}
	if q.ListKeys > 0 {
		h.List = &driver.KeyList{Asked: key}
	}
	all.ask(&all.loads, func(row *textRow) {
		record := driver.Record{Seq: row.int(seqColumn), Checksum: uint32(row.int(checksumColumn)), Name: string(row.values[nameColumn]), Data: row.bytes(valueColumn)}
		switch kind := row.values[kindColumn]; {
		case string(kind) == "event":
			h.Events = append(h.Events, record)
		case string(kind) == "key":
			h.List.Keys = append(h.List.Keys, record.Name)
		case row.values[valueColumn] != nil:
			h.Head, h.Snapshot = row.int(columnA), driver.Snapshot{Record: record, Origin: row.int(columnB)}
		case row.int(columnA) == 0:
			h.Floor = row.int(columnB)
		default:
			h.Head = row.int(columnA)
		}
	}).text(typ).text(q.Entity).int(q.After).index(q.Limit).bool(q.Snapshot).index(max(q.ListKeys, 0))
}

// result fills in found if the result exists. If the server's clock is behind this node's, the difference is added to the expiry,
// so that it shortens no key's lifetime.
func (all *questions) result(typ, entity, key string, found *driver.Result) {
	nodeTime := time.Now().UnixMicro()
	all.ask(&all.results, func(row *textRow) {
		*found = driver.Result{Key: key, Data: row.blob(valueColumn)}
		if strings.HasPrefix(key, marker.KeyPrefix) {
			found.Expiry = row.int(columnA) + max(0, nodeTime-row.int(columnB))
		}
	}).result(typ, entity, key)
}

func (all *questions) shardKey(shard driver.Shard, key string, e *driver.Entry) {
	*e = driver.Entry{Key: key}
	all.ask(&all.shardKeys, func(row *textRow) {
		e.Revision, e.Epoch, e.Value = store.Revision(row.int(seqColumn)), epoch(row.int(columnA), row.int(columnB)), row.blob(valueColumn)
	}).text(shard.Type).text(shard.ID).text(key)
}

func (all *questions) indexRows(typ string, in driver.IndexRange, page *[]driver.IndexRow) {
	list := &all.ascending
	if in.Reverse {
		list = &all.descending
	}
	*page = nil
	all.ask(list, func(row *textRow) {
		*page = append(*page, driver.IndexRow{Key: string(row.bytes(keyColumn)), Entity: string(row.values[nameColumn]), Value: row.blob(valueColumn)})
	}).indexRange(&all.payload, typ, in).null()
}
