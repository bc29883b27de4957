package cassandra

import (
	"context"

	"github.com/troupe-go/troupe/internal/drivers"
	"github.com/troupe-go/troupe/store"
)

// Importing this package lets package app open cassandra:// URLs.
func init() {
	drivers.Stores["cassandra"] = drivers.Store{Open: func(ctx context.Context, url string) (store.Store, error) {
		cfg := Config{URL: url}
		if set, err := cfg.parse(); err == nil && set.allFeatures {
			return OpenFull(ctx, cfg)
		}
		return Open(ctx, cfg)
	}}
}
