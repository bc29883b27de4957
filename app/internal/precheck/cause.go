package precheck

import "regexp"

var (
	// variable matches the words with digits, such as IDs and amounts, in which the texts of one cause differ.
	variable = regexp.MustCompile(`[\w-]*\d[\w-]*`)
	// declaredNames matches the parts of a cause that name fields, events, states or methods. Their digits do not vary
	// with the data, and distinguish causes that must be accepted one by one.
	declaredNames = regexp.MustCompile(`fields(?: skipped)?:? \[".*"\]|(?:event|format|method|argument of) "[^"]*"|replay of its events in .*`)
	// addedStep matches the first step that a replay has asked for instead of the stored ones. Those differ from run to run.
	addedStep = regexp.MustCompile(`it has asked for "[^"]*"`)
	digits    = regexp.MustCompile(`\d+`)
)

// identityOf returns the same text for all items that one change of the code affects.
func identityOf(cause string) string {
	if step := addedStep.FindString(cause); step != "" {
		return digits.ReplaceAllString(step, "0") // a step in a loop has its index in its name
	}
	identity := variable.ReplaceAllString(cause, "0")
	for _, name := range declaredNames.FindAllString(cause, -1) {
		if variable.MatchString(name) {
			identity += " " + name
		}
	}
	return identity
}
