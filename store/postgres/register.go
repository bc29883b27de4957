package postgres

import (
	"context"

	"github.com/troupe-go/troupe/internal/drivers"
	"github.com/troupe-go/troupe/store"
)

// Importing this package lets package app open postgres:// URLs.
func init() {
	drivers.Stores["postgres"] = drivers.Store{Open: openURL, OpenSQL: openSQL, OpenTarget: openCopyTarget}
}

func openURL(ctx context.Context, url string) (store.Store, error) {
	return Open(ctx, Config{URL: url})
}
