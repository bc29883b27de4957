package cassandra

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/troupe-go/troupe/internal/storage/storecopy"
	"github.com/troupe-go/troupe/store/driver"
)

const (
	// maxCopiedRow leaves room for Base64 within maxWriteBytes. Nodes store nothing larger than a snapshot of 8 MiB.
	maxCopiedRow = 10 << 20
	// maxCopiedName keeps the columns of a primary key below Cassandra's limit of 64 KiB.
	maxCopiedName = 8 << 10
)

// nameColumns are those that become part of a primary key.
var nameColumns = []string{"cluster", "type", "entity", "shard", "name", "key"}

// A rowCheck finds the rows of a source that Cassandra cannot hold. It needs them in the order of storecopy.Tables.
type rowCheck struct {
	ids map[reference]bool // of the rows so far
}

// A reference is the value of a column that has the ID of another table's row.
type reference struct {
	column string
	id     int64
}

// referenceColumns names the column by which other tables refer to a table.
var referenceColumns = map[string]string{"rings": "ring", "shards": "shard", "projections": "projection"}

func newRowCheck() rowCheck { return rowCheck{map[reference]bool{}} }

func (c rowCheck) check(f storecopy.Fields) error {
	if column, isReferenced := referenceColumns[f.Name]; isReferenced {
		c.ids[reference{column, f.Int("id")}] = true
	}
	if problem := c.problem(f); problem != "" {
		return fmt.Errorf("%v cannot be stored in Cassandra: %s", f, problem)
	}
	return nil
}

func (c rowCheck) problem(f storecopy.Fields) string {
	if f.Name == "projections" && !hasFeed(f.Text("type")) && f.Text("mode") != string(driver.ProjectionRetired) {
		return fmt.Sprintf(`projection %q reads type %q, whose name begins with "workflow."; retire it first`, f.Text("name"), f.Text("type"))
	}
	bytes := 0
	for i, column := range f.Columns {
		size, problem := c.measure(column.Name, f.Row[i])
		if problem != "" {
			return "its column " + column.Name + " " + problem
		}
		if size > maxCopiedName && slices.Contains(nameColumns, column.Name) {
			return fmt.Sprintf("its column %s has %d bytes, and the limit is %d", column.Name, size, maxCopiedName)
		}
		bytes += size
	}
	if bytes > maxCopiedRow {
		return fmt.Sprintf("it has %d bytes, and the limit is %d", bytes, maxCopiedRow)
	}
	return ""
}

func (c rowCheck) measure(column string, value any) (bytes int, problem string) {
	switch v := value.(type) {
	case []byte:
		return len(v), ""
	case string:
		if isStoredAsBytes := column == "error" || column == "metadata"; !isStoredAsBytes && !utf8.ValidString(v) {
			return 0, "is not valid UTF-8"
		}
		return len(v), ""
	case int64:
		isReference := column == "ring" || column == "shard" || column == "projection"
		if isReference && !c.ids[reference{column, v}] {
			return 0, "refers to a row that does not exist"
		}
		if column == "due" && v < 0 {
			return 0, "is negative"
		}
	}
	return 0, ""
}
