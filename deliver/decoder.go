package deliver

import (
	"errors"
	"time"

	"github.com/troupe-go/troupe/internal/basics/observe"
	"github.com/troupe-go/troupe/internal/entities/inbox"
	"github.com/troupe-go/troupe/internal/entities/schedule"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

// A decoder offers stored messages to a Host.
type decoder[M any] struct {
	Host[M]
	protocol *wire.Protocol[M]
}

// A methodHost is a Host whose messages name methods, as those of package entity do.
type methodHost[M any] interface {
	// CheckMethod returns an *inbox.UndeclaredError if the method of m is not declared.
	CheckMethod(m M) error
	Declares(method string) bool
}

func (h decoder[M]) Offer(d *inbox.Delivery) (bool, error) {
	if d.Repeat != "" {
		next, err := schedule.Parse(d.Repeat)
		if err != nil {
			return false, err
		}
		d.Next = func(now time.Time) int64 { return next(time.UnixMicro(d.Scheduled()), now) }
	}
	m, err := h.decode(d.Data)
	if err == nil {
		_, err = h.Locate(d.Entity)
	}
	return err == nil && h.Host.Offer(d.Entity, m, d), err
}

func (h decoder[M]) decode(data []byte) (M, error) {
	m, err := h.protocol.Decode(data, nil)
	if errors.Is(err, wire.ErrUnknownName) {
		return m, &inbox.UndeclaredError{Name: wire.MessageName(data), Err: err}
	}
	if methods, ok := h.Host.(methodHost[M]); ok && err == nil {
		err = methods.CheckMethod(m)
	}
	return m, err
}

func (h decoder[M]) Check(m *driver.Message) (err error) {
	if _, err = h.decode(m.Data); err == nil && m.Repeat != "" {
		_, err = schedule.Parse(m.Repeat)
	}
	return err
}

func (h decoder[M]) Name(stored *driver.Message) string {
	m, err := h.protocol.Decode(stored.Data, nil)
	if err != nil {
		return ""
	}
	return observe.NameOf(m)
}

func (h decoder[M]) Declares(name string) bool {
	if methods, ok := h.Host.(methodHost[M]); ok {
		return methods.Declares(name)
	}
	return h.protocol.Declares(name)
}
