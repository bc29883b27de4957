package cron_test

import (
	"fmt"
	"time"

	"github.com/troupe-go/troupe/deliver/cron"
)

func ExampleSchedule() {
	next, err := cron.Schedule("30 9 * * MON-FRI", "Europe/Berlin").Next(time.Date(2027, 1, 2, 0, 0, 0, 0, time.UTC))
	fmt.Println(next.UTC(), err)
	// Output: 2027-01-04 08:30:00 +0000 UTC <nil>
}
