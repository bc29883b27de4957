package app_test

import (
	"context"
	"fmt"
	"net/http"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
)

// A service embeds a node, and a report calls it without joining the cluster.
func ExampleEmbed() {
	check := func(err error) {
		if err != nil {
			panic(err)
		}
	}
	counters := entity.InMemory[int]("counter")
	add := entity.Method(counters, "add", func(sum *int, _ entity.Ctx, n int) (int, error) {
		*sum += n
		return *sum, nil
	})
	ctx := context.Background()

	service, management, stop, err := app.Embed(ctx, app.Service{}, "-store", "none", "-listen", "127.0.0.1:0")
	check(err)
	http.NewServeMux().Handle("/_troupe/", management)
	inService, err := counters.Join(service.Node)
	check(err)
	fmt.Println(add(ctx, inService, "visits", 1))

	report, _, stopReport, err := app.Embed(ctx, app.Service{}, "-store", "none", "-call-only", "-seeds", service.ID().Address.String())
	check(err)
	inReport, err := counters.Join(report.Node)
	check(err)
	fmt.Println(add(ctx, inReport, "visits", 1))
	fmt.Println(len(service.View().Members), stopReport(), stop())
	// Output:
	// 1 <nil>
	// 2 <nil>
	// 1 <nil> <nil>
}
