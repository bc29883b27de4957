package manage

import (
	"testing"

	"github.com/troupe-go/troupe/deliver"
)

func TestBacklogIsOneProblem(t *testing.T) {
	const withCause = `6 durable messages of type "a" are pending; the oldest is for "x": "no way"`
	var o Overview
	o.addProblem("n1", Wait{What: "inbox", Why: `7 durable messages of type "a" are pending; the oldest is for "x"`})
	o.addProblem("n2", Wait{What: "inbox", Why: withCause})
	o.addProblem("n2", Wait{What: "inbox", Why: `7 durable messages of type "b" are pending; the oldest is for "x"`})
	if len(o.Problems) != 2 || o.Problems[0].Why != withCause || len(o.Problems[0].Nodes) != 2 {
		t.Errorf("problems %+v, want one for each type, with the cause", o.Problems)
	}
}

func TestDeadLettersThatNodesHaveCountedAtDifferentTimesAreOneProblem(t *testing.T) {
	var o Overview
	for _, why := range []string{`41 durable messages of type "a"`, `42 durable messages of type "a"`, `42 durable messages of type "b"`} {
		o.addProblem("node", Wait{What: string(deliver.WaitDeadLetter), Why: why})
	}
	if len(o.Problems) != 2 {
		t.Errorf("got the problems %v, want one for each type", o.Problems)
	}
}
