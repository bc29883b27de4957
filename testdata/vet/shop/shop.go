// Package shop has the helpers of the applications that troupevet is tested on.
package shop

import (
	"context"
	"time"
)

type Flags struct{ NewProvider bool }

type Bank interface {
	Open() bool
	Charge(context.Context) (int, error)
}

type Order struct {
	Deadline time.Time
	Shares   map[string]int
}

func (o Order) Expired() bool { return now().After(o.Deadline) }

func now() time.Time { return time.Now() }

func Pay(context.Context) (int, error) { return now().Second(), nil }
