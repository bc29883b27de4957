package outcomes

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
)

// This file bounds the names of steps, which a program may build from its data. All other names are declared.

const (
	maxSteps   = 50 // names of one workflow
	otherSteps = "(other)"
	// A prefix that more than maxWords different words follow is taken for that of a loop. Once a workflow has maxSteps
	// names, fewWords applies instead, because several loops may have used them up together.
	maxWords = 16
	fewWords = 4
)

var (
	// values matches an email address, a UUID, a number, and a word with at least four digits.
	values = regexp.MustCompile(`[\pL\pN._%+'-]+@[\pL\pN.-]+\.\pL+|\b([[:xdigit:]]{8}(-[[:xdigit:]]{4,12}){4}|\d+|(\w*\d){4}\w*)\b`)
	word   = regexp.MustCompile(`[\pL\pM\pN]+`)
)

// StepName returns the name under which a step is counted and traced. It has "*" in place of indexes and IDs.
func StepName(name string) string {
	if strings.ContainsAny(name, "0123456789@") {
		name = values.ReplaceAllLiteralString(name, "*")
	}
	return printable.Line(strings.ToValidUTF8(name[:min(len(name), 100)], "?"))
}

// step returns the series for a name that has none of its own yet. The caller holds the lock.
func (r *Record) step(key Key) *Series {
	for _, prefix := range slices.Backward(r.folded[key.Type]) { // a later prefix may have absorbed an earlier one
		if strings.HasPrefix(key.Name, prefix) {
			return r.ensure(Key{Step, key.Type, prefix + "*"})
		}
	}
	names := []string{key.Name}
	for _, s := range r.all {
		if s.Kind == Step && s.Type == key.Type {
			names = append(names, s.Name)
		}
	}
	isFull, limit := len(names) > maxSteps, maxWords
	if isFull {
		limit = fewWords
	}
	if prefix := loopPrefix(key.Name, names, limit); prefix != "" {
		return r.fold(key.Type, prefix)
	}
	if isFull {
		key.Name = otherSteps
	}
	return r.ensure(key)
}

// loopPrefix returns the start of a name that more than limit different words follow among all names, or "". The prefix
// of workflow.Each does not count, because fixed names follow it.
func loopPrefix(name string, all []string, limit int) string {
	for _, at := range word.FindAllStringIndex(name, -1) {
		prefix, next := name[:at[0]], map[string]bool{}
		if prefix == "" || strings.HasSuffix(prefix, "*/") {
			continue
		}
		for _, other := range all {
			if rest, shares := strings.CutPrefix(other, prefix); shares {
				next[word.FindString(rest)] = true
			}
		}
		if len(next) > limit {
			return prefix
		}
	}
	return ""
}

// fold replaces the steps that have a prefix with one series, which takes over their counts. An attempt that is being
// recorded at that moment may go uncounted. The caller holds the lock.
func (r *Record) fold(typ, prefix string) *Series {
	r.folded[typ] = append(r.folded[typ], prefix)
	into := r.ensure(Key{Step, typ, prefix + "*"})
	into.mu.Lock()
	defer into.mu.Unlock()
	var kept []*Series // readers still have the old slice
	for _, s := range r.all {
		if s == into || !into.covers(s.Key) {
			kept = append(kept, s)
			continue
		}
		r.byKey.Delete(s.Key)
		s.mu.Lock()
		s.flush(time.Now())
		into.total.Add(&s.total)
		into.minutes = merged(slices.Concat(into.minutes, s.minutes), historyMinutes)
		s.mu.Unlock()
	}
	r.all = kept
	return into
}

// covers reports whether k is a name with "*" at its end that stands for another step too.
func (k Key) covers(other Key) bool {
	prefix, isFolded := strings.CutSuffix(k.Name, "*")
	return isFolded && k.Kind == Step && other.Kind == Step && k.Type == other.Type && strings.HasPrefix(other.Name, prefix)
}
