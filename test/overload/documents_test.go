//go:build full || acceptance

package overload

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
)

const documentSize = 200_000

type Document struct {
	Text  []byte
	Ticks int
}

// documents is a type with large states.
type documents struct {
	typ        *entity.Type[Document]
	client     *entity.Client[Document]
	put        entity.Op[Document, []byte, none]
	startTimer entity.Op[Document, none, none]
	sizes      entity.ViewOp[Document, none, [2]int] // of the text, and the number of ticks
}

func newDocuments(sourced bool) *documents {
	d := &documents{typ: entity.Stored[Document]("document")}
	if sourced {
		d.typ = entity.EventSourced("document", func(s *Document, e any) { s.Text = e.([]byte) }, entity.Event[[]byte]("put"))
	}
	d.put = entity.Method(d.typ, "put", func(s *Document, c entity.Ctx, text []byte) (none, error) {
		if sourced {
			c.Emit(text)
		} else {
			s.Text = text
		}
		return none{}, nil
	})
	tick := entity.Method(d.typ, "tick", func(s *Document, _ entity.Ctx, _ none) (none, error) { s.Ticks++; return none{}, nil })
	d.startTimer = entity.Method(d.typ, "startTimer", func(_ *Document, c entity.Ctx, _ none) (none, error) {
		tick.Every(c, "tick", 3*time.Second, none{})
		return none{}, nil
	})
	d.sizes = entity.View(d.typ, "sizes", func(s *Document, _ none) ([2]int, error) { return [2]int{len(s.Text), s.Ticks}, nil })
	return d
}

func (d *documents) write(i int) error {
	return errOf(d.put(context.Background(), d.client, nth(i), make([]byte, documentSize)))
}

func (d *documents) read(i int) error {
	sizes, err := d.sizes(context.Background(), d.client, nth(i), none{})
	if err == nil && sizes[0] != documentSize {
		return fmt.Errorf("document %d has %d bytes", i, sizes[0])
	}
	return err
}
