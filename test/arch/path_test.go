package arch

import (
	"regexp"
	"strings"
	"testing"
)

// firstPages are all that a new user must read, with the words that each may have. Code counts too.
var firstPages = map[string]int{"README.md": 1400, "docs/tutorial.md": 4000, "docs/guides/concepts.md": 600}

func TestTheFirstPagesKeepTheirBudgets(t *testing.T) {
	pages, word := sources(t, ".md"), regexp.MustCompile(`\S*\w\S*`)
	for page, budget := range firstPages {
		if words := len(word.FindAllString(pages[page], -1)); words == 0 || words > budget {
			t.Errorf("%s has %d words, want at most %d: move details to a guide or to the reference", page, words, budget)
		}
	}
}

func TestTheFirstPagesShowEveryNameThatTheTutorialUses(t *testing.T) {
	pages, shown := sources(t, ".md"), ""
	for page := range firstPages {
		shown += pages[page]
	}
	name, checked := regexp.MustCompile(`\b(app|deliver|entity|gateway|projection|wire|workflow)\.[A-Z]\w*`), 0
	for file, code := range sources(t, ".go") {
		if !strings.HasPrefix(file, "examples/tutorial/") {
			continue
		}
		for _, used := range name.FindAllString(code, -1) {
			checked++
			if !regexp.MustCompile(regexp.QuoteMeta(used) + `\b`).MatchString(shown) {
				t.Errorf("%s uses %s, which the README, the tutorial and the concepts do not show", file, used)
			}
		}
	}
	if checked == 0 {
		t.Error("examples/tutorial uses no name of Troupe")
	}
}
