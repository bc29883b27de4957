package dispatch

import "testing"

func TestALoadedEntityStartsWithTheSmallestBehaviorThatWillDo(t *testing.T) {
	for name, c := range map[string]struct {
		facts startFacts
		want  startWay
	}{
		"an ordinary entity is plain":                {startFacts{}, startPlain},
		"a live type is activated":                   {startFacts{liveType: true}, startLive},
		"connections make any type live":             {startFacts{connected: true}, startLive},
		"a build activates nothing":                  {startFacts{forBuild: true, liveType: true}, startForBuild},
		"a build does not stop a remembered entity":  {startFacts{forBuild: true, remembered: true}, startPlain},
		"a build does not stop a connected entity":   {startFacts{forBuild: true, connected: true}, startLive},
		"a forgotten entity is not activated":        {startFacts{remembered: true, forgotten: true, liveType: true}, startToBeForgotten},
		"a repair gets past an activation's failure": {startFacts{liveType: true, repairFirst: true}, startForRepair},
	} {
		if got := chooseStart(c.facts); got != c.want {
			t.Errorf("%s: %+v gives way %d, want %d", name, c.facts, got, c.want)
		}
	}
}
