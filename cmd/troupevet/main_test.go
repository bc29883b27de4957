package main

import (
	"path/filepath"
	"testing"

	"golang.org/x/tools/go/analysis/analysistest"
)

// The applications are in the library's module, so that they use its real API.
func TestVetReportsMistakesAndPassesTheirFixes(t *testing.T) {
	library, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	analysistest.Run(t, library, analyzer, "./testdata/vet/wrong", "./testdata/vet/right")
}
