package gossip

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/internal/basics/member"
)

// everyOrder returns all sequences of distinct items, of any length.
func everyOrder(items ...string) [][]string {
	all := [][]string{nil}
	for i, first := range items {
		for _, rest := range everyOrder(slices.Concat(items[:i], items[i+1:])...) {
			all = append(all, append([]string{first}, rest...))
		}
	}
	return all
}

// expectedEnd is the specification. After a restart has removed the member, only an eviction counts.
func expectedEnd(news []string) member.End {
	early := news
	if i := slices.Index(news, "restart"); i >= 0 {
		early = news[:i]
	}
	switch {
	case slices.Contains(early, "exit"):
		return member.Exited
	case slices.Contains(early, "crash"), slices.Contains(news, "evict"):
		return member.Crashed
	default:
		return member.Downed
	}
}

func TestEndOfAMemberInEveryOrderOfNews(t *testing.T) {
	for _, news := range everyOrder("exit", "crash", "evict", "restart") {
		w, nodes := trio(t)
		leader, id := nodes[0], nodes[2].id
		w.crash(nodes[2])
		for _, what := range news {
			switch what {
			case "exit":
				w.do(leader, Received{From: id, Msg: ExitingConfirmed{}})
			case "crash":
				w.do(leader, Crashed{id})
			case "evict":
				w.do(leader, Evicted{id})
			case "restart":
				w.join(leader, incarnation(2, 8))
			}
			w.run(0)
		}
		w.do(leader, DownAll{[]member.ID{id}})
		w.within(time.Minute, "it is removed", func() bool { return !leader.State().Has(id) })

		v, want := leader.View(), expectedEnd(news)
		if got, _ := v.End(id); got != want || v.AllEnded && want == member.Downed {
			t.Errorf("%v: the end is %v and AllEnded is %v, want %v", news, got, v.AllEnded, want)
		}
	}
}
