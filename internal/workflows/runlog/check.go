package runlog

// A Check says what a replay must repeat of a stored step. The values are stored.
//
// The steps that release 0.6.0 or older has stored have none, and are not checked.
type Check uint8

// Each check includes the ones before it.
const (
	CheckNothing Check = iota
	CheckReached       // the replay reaches the step, and asks for the same signal, type and method
	CheckID            // it also asks for the same entity or child, and passes a value with the same Call.Digest
)

// storedChecks are shared by all events, and never changed.
var storedChecks = [...][]byte{CheckNothing: nil, CheckReached: {1}, CheckID: {2}}

func decodeCheck(stored []byte) Check {
	if len(stored) == 0 {
		return CheckNothing
	}
	return min(Check(stored[0]), CheckID)
}

// decodeCallDigest returns the digest that follows the check in the first event of a request.
func decodeCallDigest(stored []byte) string { return string(stored[min(len(stored), 1):]) }

func (i *StepInfo) limitCheck(limit Check) { i.Check = min(i.Check, limit) }

func (i *StepInfo) stepName() string { return i.Step }

// UncheckSteps ends the checks of the selected steps in a log.
func UncheckSteps(log []Event, selected func(step string) bool) {
	for _, e := range log {
		of, isStep := e.(interface{ stepName() string })
		if isStep && selected(of.stepName()) {
			LimitCheck(e, CheckNothing)
		}
	}
}

// LimitCheck lowers the check of a step's event. It leaves other events as they are.
func LimitCheck(e Event, limit Check) {
	if step, ok := e.(interface{ limitCheck(Check) }); ok {
		step.limitCheck(limit)
	}
}
