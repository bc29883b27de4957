package wrong

import (
	"context"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

type (
	Shelf     struct{ Books int }
	Shelved   struct{}
	Borrowed  struct{}
	Misplaced struct{}
	Librarian struct{ Name string }
)

func (l Librarian) CallerName() string { return l.Name }

func (s *Shelf) Apply(event any) {
	switch event.(type) {
	case Shelved:
		s.Books++
	}
}

var shelves = entity.EventSourced("shelf", (*Shelf).Apply,
	entity.Event[Shelved]("shelved"),
	entity.Event[Borrowed]("borrowed"), // want `Apply has no case for the event Borrowed`
)

func (s *Shelf) Misplace(c entity.Ctx, _ entity.None) (int, error) {
	c.Emit(Misplaced{}) // want `the event Misplaced is not declared`
	return s.Books, nil
}

var shelve = entity.Method(shelves, "shelve", func(s *Shelf, c entity.Ctx, _ entity.None) (int, error) {
	c.Emit(&Shelved{}) // want `the event \*Shelved is not declared`
	return s.Books, nil
})

var _ = entity.Method(shelves, "move", entity.NeedsCaller(func(_ *Shelf, c entity.Ctx, _ Librarian, to string) (int, error) {
	return shelve(c, shelves, to, entity.None{}) // want `a crash would repeat this call of shelve`
}))

func undoStepsInALoop(w workflow.Ctx, ids []string) (entity.None, error) {
	for _, id := range ids {
		w.Undo("lend "+id, workflow.UndoStep("return", func(ctx context.Context, _ string) error { // want `each undo of the loop`
			_, err := shelve(ctx, shelves, id, entity.None{}) // want `a crash would repeat this call of shelve`
			return err
		}))
		if _, err := workflow.Step(w, "lend "+id, func(context.Context) (int, error) { return 0, nil }); err != nil {
			return entity.None{}, err
		}
	}
	return entity.None{}, nil
}

func undoStepOfACall(w workflow.Ctx, id string) (int, error) {
	w.Undo("shelve", workflow.UndoStep("unshelve", func(context.Context, string) error { return nil })) // want `UndoStep needs the key of a Step`
	return workflow.Call(w, "shelve", shelve, id, entity.None{})
}
