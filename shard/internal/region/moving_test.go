package region

import (
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/shard/internal/protocol"
)

func TestMoving(t *testing.T) {
	node := func(n int) member.ID { return member.ID{Address: member.Address{Host: "h", Port: n}, UID: int64(n)} }
	self, old, next, began := node(1), node(2), node(3), time.Unix(1000, 0)
	home := func(n uint64, at member.ID) protocol.Home {
		return protocol.Home{Tenure: protocol.Tenure{Shard: "0", Epoch: protocol.Epoch{Term: 1, N: n}}, Node: at}
	}
	for name, c := range map[string]struct {
		announced bool
		then      protocol.Home // learnt 30 s after the start
		down      member.ID
		at        time.Duration
		want      bool
	}{
		"no handoff":              {},
		"draining":                {announced: true, at: 79 * time.Second, want: true},
		"past its timeouts":       {announced: true, at: 80 * time.Second},
		"the old host is down":    {announced: true, down: old},
		"the backlog is sent":     {announced: true, then: home(2, next), at: 39 * time.Second, want: true},
		"the new host is open":    {announced: true, then: home(2, next), at: 40 * time.Second},
		"the handoff is given up": {announced: true, then: home(1, old), at: 31 * time.Second},
		"a new host after a loss": {then: home(2, next), at: 31 * time.Second},
	} {
		core := New(self, Settings{})
		core.node.members.view = &member.View{Self: self}
		for _, id := range []member.ID{self, old, next} {
			m := member.Member{ID: id, Status: member.Up}
			if id == c.down {
				m.Status = member.Down
			}
			core.node.members.view.Members = append(core.node.members.view.Members, m)
		}
		core.shards.get("0").learnHome(began, &core.node, home(1, old))
		if c.announced {
			core.shards.get("0").beginHandOff(began, &core.node, protocol.Move{Tenure: home(1, old).Tenure, Host: old, Next: protocol.Epoch{Term: 1, N: 2}})
		}
		if !c.then.Node.IsZero() {
			core.shards.get("0").learnHome(began.Add(30*time.Second), &core.node, c.then)
		}
		if got := core.Moving("0", began.Add(c.at)); got != c.want {
			t.Errorf("%s: Moving after %v = %v, want %v", name, c.at, got, c.want)
		}
	}
}
