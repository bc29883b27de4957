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
	for name, c := range map[string]struct{ production, copy, placement string }{
		"old production":       {released, os.Args[0], "coordinator"},
		"old copy/coordinator": {os.Args[0], released, "coordinator"},
		"old copy/ring":        {os.Args[0], released, "ring"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := pgtest.New(t).URL()
			b := newBankOf(t, c.production, faulttest.Setup{Store: url, Placement: c.placement})
			b.run(func() {
				b.awaitPayments()
				b.wantRefused(b.StartOutsider(c.copy, b.copyDatabase(url, "mistake")), "uses another database")
			}, "deposit", "withdraw", "transfer")
		})
	}
}
