package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// lostCharge returns a function with some steps. The answers to the first two charges are lost.
func lostCharge(steps string, keys *[]string) function {
	return func(w workflow.Ctx) (_ string, err error) {
		for name := range strings.FieldsSeq(steps) {
			switch name {
			case "void":
				w.OnFailure(name, func(w workflow.Ctx) error { return pause(w, "voiding", 0) })
			case "charge":
				_, err = workflow.Step(w, name, func(ctx context.Context) (int, error) {
					*keys = append(*keys, entity.TaskKey(ctx))
					if len(*keys) <= 2 {
						return 0, errors.New("no answer")
					}
					return 0, nil
				}, entity.Attempts(1))
			default:
				check(pause(w, name, time.Millisecond))
			}
		}
		return "shipped", err
	}
}

func keysInDoubt(steps []workflow.StepInfo) (text string) {
	for _, s := range steps {
		if s.Key != "" {
			text += s.Name + ":" + s.Key
		}
	}
	return text
}

func TestRestartNamesAndChoosesTheKeysInDoubt(t *testing.T) {
	for _, steps := range []string{"reserve void charge", "void reserve charge", "charge void", "void charge"} {
		for choice, distinct := range map[string]int{"charge": 3, "": 1} {
			bubble(t, steps+"/"+choice, func(t *testing.T) {
				var keys []string
				s, all := newSite(t, 1, lostCharge(steps, &keys)), workflow.FromBeginning()
				s.start("a")
				for range 2 {
					equal(t, s.result("a"), "no answer")
					equal(t, keysInDoubt(ok(s.App(0).Restart(t.Context(), "a", all, workflow.DryRun()))), "charge:same")
					_, err := s.App(0).Restart(t.Context(), "a", all)
					contains(t, err, "NewKeys")
					_, err = s.App(0).Restart(t.Context(), "a", all, workflow.NewKeys("charges"))
					is(t, err, workflow.ErrCannotRestart)
					contains(t, keysInDoubt(ok(s.App(0).Restart(t.Context(), "a", all, workflow.NewKeys(strings.Fields(choice)...)))), "charge:")
				}
				equal(t, s.result("a"), "shipped<nil>")
				equal(t, len(slices.Compact(keys)), distinct)
			})
		}
	}
	bubble(t, "no compensation", func(t *testing.T) {
		var keys []string
		s := newSite(t, 1, lostCharge("reserve charge", &keys))
		s.start("a")
		s.result("a")
		equal(t, keysInDoubt(ok(s.App(0).Restart(t.Context(), "a", workflow.NewKeys("charge")))), "")
		s.result("a")
		equal(t, keys[1], keys[0])
	})
}

func TestRestartNamesTheKeysInDoubtOfAChild(t *testing.T) {
	bubble(t, "child", func(t *testing.T) {
		keys := []string{"earlier"}
		child := workflow.New("child", func(w workflow.Ctx, _ entity.None) (string, error) { return lostCharge("charge void", &keys)(w) })
		s := newSite(t, 1, func(w workflow.Ctx) (string, error) { return workflow.Child(w, "pay", child, "c", none) })
		children := ok(child.Join(s.Node(0), few))
		s.start("a")
		s.result("a")
		_, err := s.App(0).Restart(t.Context(), "a", workflow.DryRun())
		contains(t, err, `step "pay/charge" is unknown`)
		_, err = s.App(0).Restart(t.Context(), "a", workflow.NewKeys("pay/charge"))
		contains(t, fmt.Sprint(err), "restart that child first")
		ok(children.Restart(t.Context(), "c", workflow.NewKeys("charge")))
		ok(s.App(0).Restart(t.Context(), "a"))
		equal(t, s.result("a"), "shipped<nil>")
		equal(t, len(slices.Compact(keys)), 3)
	})
}

// A parent's OnFailure may void a child's charge, as it may undo the child's other steps.
func TestAParentsOnFailurePutsTheKeysOfItsChildInDoubt(t *testing.T) {
	for name, wantKeys := range map[string]int{"not voided": 1, "voided": 2} {
		bubble(t, name, func(t *testing.T) {
			keys := []string{"earlier"}
			child := workflow.New("child", func(w workflow.Ctx, _ entity.None) (string, error) { return lostCharge("charge", &keys)(w) })
			s := newSite(t, 1, func(w workflow.Ctx) (string, error) {
				w.OnFailure("void", func(workflow.Ctx) error { return nil })
				return workflow.Child(w, "pay", child, "c", none)
			})
			children := ok(child.Join(s.Node(0), few))
			s.start("a")
			s.result("a")
			_, err := s.App(0).Restart(t.Context(), "a")
			contains(t, err, `step "pay/charge" is unknown`)
			equal(t, keysInDoubt(ok(s.App(0).Restart(t.Context(), "a", workflow.DryRun()))), "pay/charge:same")
			_, err = s.App(0).Restart(t.Context(), "a", workflow.NewKeys("pay/charge"))
			contains(t, err, "delete that child")

			if name == "voided" {
				check(children.Delete(t.Context(), "c"))
			}
			ok(s.App(0).Restart(t.Context(), "a", workflow.NewKeys()))
			equal(t, s.result("a"), "shipped<nil>")
			equal(t, len(slices.Compact(keys[1:])), wantKeys)
		})
	}
}

func ExampleNewKeys() {
	bank := map[string]string{} // by idempotency key
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	runs := ok(workflow.New("pay", func(w workflow.Ctx, _ entity.None) (string, error) {
		state, err := workflow.Step(w, "charge", func(ctx context.Context) (string, error) {
			key := entity.TaskKey(ctx)
			if bank[key] != "" {
				return bank[key], nil
			}
			bank[key] = "charged"
			if len(bank) == 1 {
				return "", errors.New("the answer was lost")
			}
			return bank[key], nil
		}, entity.Attempts(1))
		w.OnFailure("undo", func(w workflow.Ctx) error {
			_, err := workflow.Step(w, "void", func(context.Context) (int, error) {
				for key := range bank {
					bank[key] = "voided"
				}
				return len(bank), nil
			})
			return err
		})
		return state, err
	}).In(sandbox))

	ctx := context.Background()
	check(runs.Start(ctx, "order-1", entity.None{}))
	_, err := runs.Result(ctx, "order-1")
	fmt.Println(err)
	for _, step := range ok(runs.Restart(ctx, "order-1", workflow.NewKeys("charge"))) {
		fmt.Println(step.Name, step.Key)
	}
	fmt.Println(runs.Result(ctx, "order-1"))
	// Output:
	// the answer was lost
	// charge new
	// charged <nil>
}
