package placement

import "testing"

func TestAJoinMovesOnlyTheNewNodesGroups(t *testing.T) {
	for _, c := range []struct {
		strategy    Together
		least, most int
	}{
		{Together{}, 0, 0},
		{Together{Group: func(id string) string { return id }}, 200, 300},
	} {
		s, newcomer := cluster(3), cluster(4).Members[3:]
		for i := range s.Members {
			s.Members[i].UpNumber = i + 1
		}
		fill(t, c.strategy, &s, 1000)
		p := PlanChange(c.strategy, s, Change{Join: newcomer}, Pace{})
		if len(p.Moves) < c.least || len(p.Moves) > c.most || len(p.Warnings) > 0 {
			t.Errorf("%d moves with warnings %q; want %d to %d without any", len(p.Moves), p.Warnings, c.least, c.most)
		}
		for _, m := range p.Moves {
			if m.To != newcomer[0].Address {
				t.Fatalf("%+v is a move between the earlier nodes", m)
			}
		}
	}
}
