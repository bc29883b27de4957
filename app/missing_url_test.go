package app

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/storage/drivers"
)

func TestAProgramForPostgreSQLIsAskedForItsURL(t *testing.T) {
	drivers.Stores["postgres"] = drivers.Store{}
	defer delete(drivers.Stores, "postgres")
	const want = "-store: it is empty: give the URL of your database"
	if _, err := load(Service{}, ""); !strings.HasPrefix(fmt.Sprint(err), want) {
		t.Errorf("got %v; want %s", err, want)
	}
}
