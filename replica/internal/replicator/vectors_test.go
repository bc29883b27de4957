package replicator

import (
	"bytes"
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/member"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
	"github.com/troupe-go/troupe/internal/testing/vectortest"
)

type (
	object = map[string]any
	counts = map[string]uint64
	named  map[string]member.ID
)

func (ns named) id(name string) member.ID {
	return cmp.Or(ns[name], member.ID{Address: member.Address{Host: name}})
}

func (ns named) node(name string) lattice.Node { return lattice.NodeOf(ns.id(name)) }

func (ns named) names(nodes ...lattice.Node) []string {
	names := []string{}
	for name := range ns {
		if slices.Contains(nodes, ns.node(name)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (ns named) vector(c counts) (v lattice.Vector) {
	for name, n := range c {
		v = v.Merge(lattice.Vector{{Node: ns.node(name), N: n}})
	}
	return v
}

func (ns named) counts(v []lattice.Dot) counts {
	c := counts{}
	for _, d := range v {
		c[ns.names(d.Node)[0]] = d.N
	}
	return c
}

// computes compares the result of f with the whole of a case's want.
func computes[I any](f func(*testing.T, I) any) vectortest.Check {
	return vectortest.Kind(func(t *testing.T, in I, want json.RawMessage) {
		if got := toJSON(t, f(t, in)); !reflect.DeepEqual(fromJSON(t, got), fromJSON(t, want)) {
			t.Errorf("got  %s\nwant %s", got, toJSON(t, want))
		}
	})
}

func toJSON(t *testing.T, v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func fromJSON(t *testing.T, data []byte) (v any) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		t.Fatal(err)
	}
	return v
}

type pair[T any] struct {
	Nodes       named
	Left, Right T
}

func TestVectorsCRDT(t *testing.T) {
	vectortest.Run(t, "crdt", map[string]vectortest.Check{
		"trace":             computes(runTrace),
		"orset_state_merge": computes(mergeSets),
		"delta_selector":    computes(runSelector),
		"envelope":          vectortest.Kind(checkEnvelope),
		"subtract_dots": computes(func(_ *testing.T, in struct {
			Nodes        named
			Dots, Vector counts
		},
		) any {
			return object{"dots": in.Nodes.counts(in.Nodes.vector(in.Dots).Subtract(in.Nodes.vector(in.Vector)))}
		}),
		"version_vector_compare": computes(func(_ *testing.T, in pair[counts]) any {
			l, r := in.Nodes.vector(in.Left), in.Nodes.vector(in.Right)
			orders := map[[2]bool]string{{true, true}: "same", {true, false}: "after", {false, true}: "before", {}: "concurrent"}
			return object{"order": orders[[2]bool{l.Covers(r), r.Covers(l)}]}
		}),
		"version_vector_merge": computes(func(_ *testing.T, in pair[counts]) any {
			return object{"vector": in.Nodes.counts(in.Nodes.vector(in.Left).Merge(in.Nodes.vector(in.Right)))}
		}),
		"lww_next_timestamp": computes(func(_ *testing.T, in struct {
			Clock        string
			Now, Current int64
		},
		) any {
			r := lattice.Register{Time: in.Current}
			return object{"next": map[string]int64{"default": r.Later(in.Now), "reverse": r.Earlier(in.Now)}[in.Clock]}
		}),
		"pruning_state_merge": computes(func(_ *testing.T, in pair[markJSON]) any {
			return in.Nodes.markJSON(in.Nodes.mark(in.Left).merge(in.Nodes.mark(in.Right)))
		}),
		"slice_size": computes(func(_ *testing.T, in struct {
			Nodes   named
			Divisor int
			Count   int `json:"nodes_count"`
		},
		) any {
			return object{"size": sliceSize(in.Count, in.Divisor)}
		}),
	})
}

type setJSON struct {
	Elements map[string]counts `json:"elements"`
	Vector   counts            `json:"vector"`
}

func mergeSets(_ *testing.T, in pair[setJSON]) any {
	build := func(j setJSON) (s lattice.Set) {
		for e, dots := range j.Elements {
			s = s.With(e, in.Nodes.vector(dots))
		}
		s.Seen = in.Nodes.vector(j.Vector)
		return s
	}
	s := build(in.Left).Merge(build(in.Right)).(lattice.Set)
	out := setJSON{map[string]counts{}, in.Nodes.counts(s.Seen)}
	for e := range s.All() {
		out.Elements[e] = in.Nodes.counts(s.Dots(e))
	}
	return out
}

type markJSON struct {
	Owner      string   `json:"owner,omitzero"`
	Seen       []string `json:"seen,omitzero"`
	ObsoleteAt int64    `json:"performed_obsolete_at,omitzero"`
}

func (ns named) mark(j markJSON) mark {
	m := mark{owner: ns[j.Owner], obsoleteAt: j.ObsoleteAt}
	for _, name := range j.Seen {
		m.seen = append(m.seen, ns.node(name))
	}
	slices.Sort(m.seen)
	return m
}

func (ns named) markJSON(m mark) markJSON {
	if m.pruned() {
		return markJSON{ObsoleteAt: m.obsoleteAt}
	}
	return markJSON{Owner: ns.names(lattice.NodeOf(m.owner))[0], Seen: ns.names(m.seen...)}
}

type envelopeJSON struct {
	Counts  counts
	Pruning map[string]markJSON
}

type envelopeCase struct {
	Nodes named
	Now   int64 `json:"now_ms"`
	Steps []struct {
		envelopeJSON
		Let, Op, Of, With, Removed, Owner, Node string
		ObsoleteAt                              int64 `json:"obsolete_at"`
	}
}

func checkEnvelope(t *testing.T, in envelopeCase, want map[string]envelopeJSON) {
	ns, entries := in.Nodes, map[string]Entry{}
	for _, s := range in.Steps {
		e, removed := entries[s.Of], lattice.Remnant(ns.node(s.Removed))
		switch s.Op {
		case "gcounter":
			e = Entry{State: lattice.Counter(ns.vector(s.Counts)), Expires: Never}
		case "init_pruning":
			e.marks = e.marks.with(removed, mark{owner: ns[s.Owner]})
		case "add_seen":
			e.marks = e.marks.rewrite(func(_ lattice.Remnant, m mark) (mark, bool) { return m.seenBy(ns[s.Node]), true })
		case "prune":
			if m := e.marks[removed]; !m.pruned() {
				e = e.prune(removed, lattice.NewWriter(m.owner), s.ObsoleteAt)
			}
		case "set_pruning":
			e.marks = nil
			for name, m := range s.Pruning {
				e.marks = e.marks.with(lattice.Remnant(ns.node(name)), ns.mark(m))
			}
		case "merge":
			e = e.merge(entries[s.With], in.Now)
		default:
			t.Fatalf("unknown op %q", s.Op)
		}
		entries[s.Let] = e
	}
	for name, w := range want {
		got := envelopeJSON{ns.counts(entries[name].State.(lattice.Counter)), map[string]markJSON{}}
		for r, m := range entries[name].marks {
			got.Pruning[ns.names(r.Node())[0]] = ns.markJSON(m)
		}
		if !reflect.DeepEqual(got, w) {
			t.Errorf("%s = %+v, want %+v", name, got, w)
		}
	}
}

type selectorCase struct {
	Nodes   named
	Self    string
	Targets []string
	Divisor int
	MaxOps  int `json:"max_delta_size"`
	Slice   int `json:"slice_override"`
	Ops     []struct {
		Op, Key string
		Add     []string
	}
}

func runSelector(t *testing.T, in selectorCase) any {
	s := newSelector(in.MaxOps)
	var targets []member.ID
	for _, name := range in.Targets {
		targets = append(targets, in.Nodes.id(name))
	}
	results := make([]any, len(in.Ops))
	for i, o := range in.Ops {
		switch l := cmp.Or(s.logs[o.Key], new(deltaLog)); o.Op {
		case "update":
			v := lattice.Value{State: lattice.GSet{}}
			for _, e := range o.Add {
				v = v.Then(v.State.(lattice.GSet).Add(e))
			}
			s.add(o.Key, nil, v.Delta)
		case "collect":
			sent := object{}
			s.collect(targets, cmp.Or(in.Slice, sliceSize(len(targets), in.Divisor)), func(to member.ID, due []batch) {
				keys := object{}
				for _, b := range due {
					keys[b.key] = object{"elements": plain(b.delta.Apply(lattice.GSet{})), "from": b.from, "to": b.to}
				}
				sent[in.Targets[slices.Index(targets, to)]] = keys
			})
			results[i] = sent
		case "cleanup":
			s.cleanup(targets)
		case "has_entries":
			results[i] = len(l.batches) > 0
		case "version":
			results[i] = l.version
		default:
			t.Fatalf("unknown op %q", o.Op)
		}
	}
	return object{"results": results}
}
