package prometheus_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-go/troupe/manage"
)

func TestALostMemberIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		if _, err := manage.Handler(c.Node(0), manage.Options{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		c.Kill(2)
		time.Sleep(time.Minute)
		if !strings.Contains(c.App(0).scrape(t), "\ntroupe_members_lost 1\n") {
			t.Error("the lost member is not counted")
		}
	})
}
