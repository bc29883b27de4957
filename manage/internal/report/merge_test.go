package report

import (
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/manage/internal/display"
)

func TestAProblemThatNodesDescribeDifferentlyIsListedOnce(t *testing.T) {
	backlog := func(typ, why string, held int) display.Wait {
		return display.Wait{What: "inbox", Why: why, About: member.About{Type: typ, Held: held, Group: "backlog"}}
	}
	var o Overview
	o.addProblem("n1", backlog("a", "7 of a", 7))
	o.addProblem("n2", backlog("a", "6 of a: no way", 6))
	o.addProblem("n2", backlog("b", "7 of b", 7))
	if p := o.Problems[0]; len(o.Problems) != 2 || p.Why != "6 of a: no way" || p.About.Held != 7 || len(p.Nodes) != 2 {
		t.Errorf("problems %+v, want one for each type, with the cause", o.Problems)
	}
}
