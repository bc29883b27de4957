package main

import (
	"regexp"
	"strings"
	"testing"
)

func TestTheWalletSurvivesAMoveAndACrash(t *testing.T) {
	var out strings.Builder
	err := run(t.Context(), &out)
	want := regexp.MustCompile(`(?s)a: Ann has 100.* leaves.*b: Ann has 200.* crashes.*c: Ann has 300.*b: Ann has 200.*d: Ann has 400`)
	if err != nil || !want.MatchString(out.String()) {
		t.Errorf("got the error %v and this output:\n%s", err, &out)
	}
}
