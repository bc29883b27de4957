//go:build full || acceptance

package deploytest_test

import (
	"context"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// The deployment that renames a step also interrupts its attempts.
func TestAnAliasKeepsTheKeyOfAnInterruptedStep(t *testing.T) {
	for name, stop := range map[string]func(*troupe.Node){
		"crash": (*troupe.Node).Kill, "leave": func(n *troupe.Node) { must(0, n.Leave(context.Background())) },
	} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				keys := make(chan string, 10)
				deploy := func(hangs bool, first, second string) (*troupe.Node, *workflow.Runs[int, int]) {
					n := s.node()
					runs := must(workflow.New("order", func(w workflow.Ctx, _ int) (int, error) {
						return workflow.Step(w, w.Alias(first, second), func(ctx context.Context) (int, error) {
							keys <- entity.TaskKey(ctx)
							if hangs {
								<-ctx.Done()
							}
							return 0, ctx.Err()
						})
					}).Join(n, fewShards))
					time.Sleep(time.Minute)
					return n, runs
				}
				old, runs := deploy(true, "charge", "capture")
				must(0, runs.Start(s.Context(), "a", 0))
				interrupted := <-keys
				stop(old)
				time.Sleep(time.Minute)
				_, runs = deploy(false, "capture", "charge")
				must(runs.Result(s.Context(), "a"))
				if repeated := <-keys; repeated != interrupted {
					t.Errorf("the step is repeated with the key %s, want %s", repeated, interrupted)
				}
			})
		})
	}
}

// A tenancy is a node whose one entity collects a rent each hour.
type tenancy struct {
	begin     func(rent amounts)
	collected func() (cents int)
	stop      func()
}

// tenancyOf gives the method that collects the rent a name and aliases.
func tenancyOf[V any](s *site, names []string, removed ...string) tenancy {
	typ := entity.Stored[int]("tenancy", entity.Removed(removed...))
	pay := entity.Method(typ, names[0], func(sum *int, _ entity.Ctx, v V) (int, error) {
		*sum += converted[amounts](v).Cents
		return 0, nil
	}).Alias(names[1:]...)
	begin := entity.Method(typ, "begin", func(_ *int, c entity.Ctx, a amounts) (int, error) {
		pay.Remind(c, "rent", deliver.Every(time.Hour), converted[V](a))
		return 0, nil
	})
	collected := entity.View(typ, "collected", func(sum *int, _ int) (int, error) { return *sum, nil })
	n := s.node()
	client, err := typ.Join(n, fewShards)
	if err != nil {
		s.Fatal(err)
	}
	time.Sleep(time.Minute)
	return tenancy{
		begin:     func(rent amounts) { must(begin(s.Context(), client, "a", rent)) },
		collected: func() int { return must(collected(s.Context(), client, "a", 0)) },
		stop:      func() { must(0, n.Leave(s.Context())) },
	}
}

func TestARemovedFieldStaysRemovedWhenItsMethodIsRenamed(t *testing.T) {
	for name, later := range map[string][]string{"the option stays": {"pay:Tip"}, "the option goes": nil} {
		t.Run(name, func(t *testing.T) {
			atSite(t, func(s *site) {
				first := tenancyOf[withTip](s, []string{"pay"})
				first.begin(tipped)
				first.stop()
				tenancyOf[onlyCents](s, []string{"pay"}, "pay:Tip").stop()
				tenancyOf[onlyCents](s, []string{"pay", "settle"}, later...).stop()
				renamed := tenancyOf[onlyCents](s, []string{"settle", "pay"}, later...)
				time.Sleep(time.Hour)
				if got := renamed.collected(); got != 250 {
					t.Errorf("the reminder has collected %d cents, want 250", got)
				}
			})
		})
	}
}

func TestARemovalAppliesToAllNamesOfItsMethod(t *testing.T) {
	for _, selector := range []string{"settle:Tip", "pay:Tip"} {
		atSite(t, func(s *site) {
			tenancyOf[withTip](s, []string{"settle", "pay"}).begin(tipped)
			tenancyOf[onlyCents](s, []string{"settle", "pay"}, selector)
		})
	}
}

// The undo is stored under the step's name before the step is, because that waits for its permit.
func TestAnAliasFitsAStepThatWaitsForItsPermit(t *testing.T) {
	atSite(t, func(s *site) {
		hourly := entity.NewLimit("bank", entity.Rate(1, time.Hour))
		charges := func(first, second string) func(workflow.Ctx) error {
			return func(w workflow.Ctx) error {
				name := w.Alias(first, second)
				w.Undo(name, func(workflow.Ctx) error { return nil })
				_, err := workflow.Step(w, name, func(context.Context) (int, error) { return 0, nil }, hourly.For(""))
				return err
			}
		}
		s.flow(charges("charge", "capture"), hourly).run("a").run("b").stop()
		renamed := s.flow(charges("capture", "charge"), hourly)
		time.Sleep(3 * time.Hour)
		renamed.want("b", workflow.Succeeded)
	})
}
