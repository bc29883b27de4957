package app

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store"
)

type serverError string

func (e serverError) Error() string    { return string(e) }
func (e serverError) SQLState() string { return string(e) }

func TestANodeWithLinksThroughTheStoreWaitsForIt(t *testing.T) {
	defer delete(drivers.Stores, "postgres")
	service := Service{Name: "shop", Configure: func(c *Config) error {
		c.Node.Log = slog.New(slog.DiscardHandler)
		return nil
	}}
	refused, wrongPassword := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, serverError("28P01")
	for _, tt := range []struct {
		failure error
		lasts   time.Duration
		want    error
	}{
		{refused, 20 * time.Second, nil},
		{serverError("57P03"), 20 * time.Second, nil},
		{serverError("53300"), 20 * time.Second, nil},
		{&net.DNSError{Name: "db", IsNotFound: true}, 20 * time.Second, nil},
		{refused, time.Minute, refused},
		{wrongPassword, time.Second, wrongPassword},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			drivers.Stores["postgres"] = drivers.Store{Open: func(ctx context.Context, _ string) (store.Store, error) {
				if ctx.Err() == nil && time.Since(began) < tt.lasts {
					return nil, tt.failure
				}
				return store.NewMemory(), ctx.Err()
			}}
			_, _, stop, err := Embed(t.Context(), service, "-links", "store", "-store", "postgres://db/shop")
			if err == nil {
				must(t, stop())
			}
			if !errors.Is(err, tt.want) {
				t.Errorf("%v for %v: got %v, want %v", tt.failure, tt.lasts, err, tt.want)
			}
		})
	}
}
