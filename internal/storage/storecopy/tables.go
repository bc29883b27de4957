package storecopy

import (
	"cmp"
	"strings"
)

// A Kind is the Go type of a column's values in a [Row].
type Kind int

// The kinds of columns.
const (
	Int  Kind = iota // int64
	Text             // string
	Blob             // []byte, never nil
	Bool             // bool
	Time             // time.Time, in whole microseconds
	// Expiry is the time.Time at which a lease ends. SQLite counts from the machine's boot, so two
	// readings differ a little, and the value is not compared.
	Expiry
)

// A Column has the name that it has in PostgreSQL.
type Column struct {
	Name string
	Kind Kind
}

// A Row has a value for each column of its table.
type Row []any

// A Table is copied with all its rows.
type Table struct {
	Name    string
	Since   int  // the version of the SQLite schema that has added it
	Serial  bool // the database generates its column id
	Key     int  // the number of leading columns that identify a row
	Columns []Column
}

const (
	ofEntity = "cluster:text type:text entity:text "
	record   = " checksum name:text data:blob"
	message  = "id " + ofEntity + "recipient:blob due sent key:blob reply_to:text reminder:text repeat:text attempts error:text metadata:text data:blob"
)

// Tables lists each table after those that it references.
var Tables = []Table{
	{"clusters", 1, false, 1, columns("name:text id:text generation until:expiry")},
	{"leases", 1, false, 1, columns("name:text owner:text token until:expiry")},
	{"rings", 3, true, 1, columns("id cluster:text type:text term token")},
	{"locks", 3, false, 2, columns("ring shard:text token term n")},
	{"shards", 2, true, 1, columns("id cluster:text type:text shard:text term n deleted position_floor")},
	{"projections", 5, true, 1, columns("id cluster:text name:text type:text workers mode:text generation resetting:bool")},
	{"projection_offsets", 5, false, 2, columns("projection shard position failure:text")},
	{"state", 2, false, 2, columns("shard key:text revision term n value:blob")},
	{"inbox_messages", 6, true, 1, columns(message)},
	{"inbox_dead_letters", 6, true, 1, columns(message)},
	{"journal_index_entries", 10, false, 5, columns(ofEntity + "name:text key:blob is_unique:bool value:blob")},
	{"journal_floors", 8, false, 2, columns("cluster:text type:text seq")},
	{"journal_snapshots", 4, false, 3, columns(ofEntity + "seq origin" + record)},
	{"journal_results", 4, false, 4, columns(ofEntity + "key:text expires:time data:blob kept_s")},
	{"journal_retained", 5, false, 2, columns("shard position entity:text seq written:time" + record)},
	{"journal_events", 4, false, 4, columns(ofEntity + "seq shard position written:time" + record)},
}

// Omitted has the store's tables that no node needs after a full stop, each with the version of the
// SQLite schema that has added it.
var Omitted = map[string]int{
	"runners":         1, // the registrations of the stopped nodes
	"seats":           3, // their ring leases; a lock without its lease is free
	"journal_writers": 4, // their last batches, which only the same process repeats
	"inbox_backlogs":  7, // sums over inbox_messages, which PostgreSQL does not store
}

// columns parses words of the form name or name:kind.
func columns(list string) (all []Column) {
	kinds := map[string]Kind{"": Int, "text": Text, "blob": Blob, "bool": Bool, "time": Time, "expiry": Expiry}
	for word := range strings.FieldsSeq(list) {
		name, kind, _ := strings.Cut(word, ":")
		all = append(all, Column{name, kinds[kind]})
	}
	return all
}

// ColumnNames returns the names of the table's columns.
func (t Table) ColumnNames() (names []string) {
	for _, c := range t.Columns {
		names = append(names, c.Name)
	}
	return names
}

// A Left is a table of the source that is not the store's, and so is not copied.
type Left struct {
	Table  string `json:"table"`
	Advice string `json:"advice"`
}

const recreated = "nothing in it is needed; the nodes create it again"

// advice covers the tables that Troupe keeps in the application's database.
var advice = map[string]string{
	"troupe_offsets":        "move it with its read models, or rebuild their projections",
	"troupe_outbox":         recreated,
	"troupe_outbox_cluster": recreated,
	"troupe_steps":          recreated,
	"troupe_steps_pruned":   recreated,
}

func leftOf(table string) Left {
	return Left{table, cmp.Or(advice[table], "the application's own; move it yourself if the nodes use it")}
}
