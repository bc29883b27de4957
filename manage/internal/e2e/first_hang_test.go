//go:build full || acceptance

package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

func TestAStepThatHasHungSinceItsDeploymentIsAProblem(t *testing.T) {
	withParcels(t, func(s *parcels) {
		ctx := s.App(0).ctx
		start := func(name string, takes time.Duration, options ...entity.Option) {
			runs := workflow.New(name, func(w workflow.Ctx, _ int) (int, error) {
				return workflow.Step(w, "book", func(ctx context.Context) (int, error) { return 0, s.book(ctx, takes) }, options...)
			})
			for i := range 3 {
				_, err := runs.Join(s.Node(i), entity.Sharding{Shards: 1})
				succeed(s.t, err)
			}
			for i := range 6 {
				succeed(s.t, runs.From(ctx).Start(ctx, fmt.Sprint(i), 0))
			}
		}
		start("hung", month)
		start("slow", 270*time.Second)
		start("long", 9*time.Minute, entity.Timeout(11*time.Minute))
		time.Sleep(4 * time.Minute)
		s.want(overviewPath, `"problems"`, 0)
		time.Sleep(2 * time.Minute)
		s.want(overviewPath, `"what":"hanging"`, 1)
		s.want(overviewPath, `"what":"hanging"[^}]*"type":"workflow.hung"[^}]*"held":6`, 1)
		time.Sleep(5 * time.Minute) // the attempts have timed out, and the next ones are young
		s.want(overviewPath, `"problems":.*"type":"workflow.hung"`, 1)
	})
}
