package workapi

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/entityhook"
	"github.com/troupe-go/troupe/internal/workflows/listing"
	"github.com/troupe-go/troupe/workflow"
)

func TestPagesOfARarePrefixAreBoundedAndComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		runs, err := workflow.New("import", func(workflow.Ctx, int) (int, error) { return 0, nil }).In(sandbox)
		for i := 0; i < 20 && err == nil; i++ {
			err = runs.Start(t.Context(), fmt.Sprint(i%9, "/", i), 0)
			time.Sleep(time.Second)
		}
		scan, pages := runScan{lister: listing.Of(entityhook.NodeOf(sandbox), "import"), prefix: "8/"}, []string{}
		for after := int64(0); err == nil && (after > 0 || len(pages) == 0); {
			var entries []listing.Entry
			entries, after, err = scan.page(t.Context(), workflow.Succeeded, after, 100, 5)
			pages = append(pages, "")
			for _, e := range entries {
				pages[len(pages)-1] += e.ID
			}
		}
		if want := []string{"", "8/8", "", "8/17"}; err != nil || !slices.Equal(pages, want) {
			t.Errorf("got %q and %v, want %q", pages, err, want)
		}
	})
}
