package runlog

import (
	_ "embed"
	"errors"
	"slices"
	"strings"
	"unicode"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/basics/errtree"
)

// runtimeErrors has the texts of the runtime's own constants, one on each line. Within a run's error they are
// about some call of that run, but a client would take them for the outcome of its own request. A stored error
// keeps only the text of a constant, and an application's texts may have the same prefixes, such as "store: ".
//
//go:embed runtime_errors.txt
var runtimeErrors string

// ApplicationErrorIn returns the text of the first entity.Error in err that is not the runtime's, or "".
func ApplicationErrorIn(err error) (text string) {
	listed := strings.FieldsFunc(runtimeErrors, unicode.IsControl)
	errtree.Walk(err, func(part error) bool {
		constant, _ := errors.AsType[entity.Error](part)
		if text == "" && constant != entity.ErrTemporary && !slices.Contains(listed, string(constant)) {
			text = string(constant)
		}
		return text == ""
	})
	return text
}
