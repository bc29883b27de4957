package manage

import (
	"context"

	"github.com/troupe-go/troupe/manage/internal/clusterapi"
)

// A Check is an application's health check, such as a ping of its database.
type Check struct {
	// Name identifies the check in responses. It is unique within its list.
	Name string
	// Ask returns nil if all is well. Its context ends after [Options.CheckLimit]. A call that takes longer
	// counts as failed, and is not repeated until it has returned. The checks of a list run concurrently.
	Ask func(context.Context) error
}

func convertChecks(checks []Check) (converted []clusterapi.Check) {
	for _, c := range checks {
		converted = append(converted, clusterapi.Check(c))
	}
	return converted
}
