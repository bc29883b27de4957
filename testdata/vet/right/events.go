package right

import (
	"context"
	"os"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

type (
	Shelf    struct{ Books int }
	Archive  struct{ Books int }
	Shelved  struct{}
	Borrowed struct{}
	Dusted   struct{}
)

func (Borrowed) change() int { return -1 }

func (s *Shelf) Apply(event any) {
	switch e := event.(type) {
	case Shelved:
		s.Books++
	case interface{ change() int }:
		s.Books += e.change()
	case Dusted:
	}
}

var _ = entity.EventSourced("shelf", (*Shelf).Apply, entity.Event[Shelved]("shelved"), entity.Event[Borrowed]("borrowed"), entity.Event[Dusted]("dusted"))

func (s *Shelf) Record(c entity.Ctx, event any) (int, error) {
	c.Emit(Dusted{})
	c.Emit(event)
	return s.Books, nil
}

// The default case and the helper may handle and declare any event.
func (a *Archive) Apply(event any) {
	switch event.(type) {
	case Dusted:
	default:
		a.Books++
	}
}

func borrowing() entity.Option { return entity.Event[Borrowed]("borrowed") }

var _ = entity.EventSourced("archive", (*Archive).Apply, entity.Event[Shelved]("shelved"), borrowing())

func (a *Archive) Borrow(c entity.Ctx, _ entity.None) (int, error) {
	c.Emit(Borrowed{})
	return a.Books, nil
}

func undoWithOneStep(w workflow.Ctx, _ entity.None) (entity.None, error) {
	w.Undo("write", workflow.UndoStep("remove", func(_ context.Context, key string) error { return os.Remove(key) }))
	return workflow.Step(w, "write", func(ctx context.Context) (entity.None, error) {
		return entity.None{}, os.WriteFile(entity.TaskKey(ctx), nil, 0o600)
	})
}
