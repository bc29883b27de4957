//go:build acceptance && unix

package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-go/troupe/examples/internal/faulttest"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

func TestAcceptanceRestoredDumpBesideThePreviousRelease(t *testing.T) {
	dir := os.Getenv("TROUPE_TEST_PREVIOUS")
	if dir == "" {
		t.Fatal("TROUPE_TEST_PREVIOUS is not set: run `make acceptance`")
	}
	released := filepath.Join(dir, "account")
	for name, c := range map[string]struct{ production, copy, placement, cause string }{
		"old production":       {released, os.Args[0], "coordinator", "uses another database"},
		"old copy/coordinator": {os.Args[0], released, "coordinator", "do not know this node"},
		"old copy/ring":        {os.Args[0], released, "ring", "do not know this node"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := pgtest.New(t).URL()
			b := newBankOf(t, c.production, faulttest.Setup{Store: url, Placement: c.placement})
			b.run(func() {
				b.awaitPayments()
				b.wantRefused(b.StartOutsider(c.copy, b.copyDatabase(url, "mistake")), c.cause)
			}, "deposit", "withdraw", "transfer")
		})
	}
}
