package replicator

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"math/big"
	"slices"
	"testing"

	"github.com/troupe-go/troupe/internal/cluster/lattice"
)

type traceCase struct {
	Type    string
	Nodes   named
	Steps   []step
	Observe map[string]json.RawMessage
}

type step struct {
	Let, Op, Type, Of, With, Delta, From, Into, Node, Elem, Key, Initial, Old, New string

	N         *big.Int
	Timestamp int64
	Value     json.RawMessage
	Elems     []string
	Apply     []step
}

// A traced is a value, or a delta with the state that it yields when applied to an empty value.
type traced struct {
	lattice.Value
	typ     string
	isDelta bool
}

func empty(typ string) traced {
	shapes := map[string]string{
		"GCounter": "c", "PNCounter": "p", "GSet": "g", "ORSet": "s", "Flag": "f", "LWWRegister": "r",
		"LWWMap": "mr", "PNCounterMap": "mp", "ORMap": "m", "ORMultiMap": "ms", "ORMultiMapValueDeltas": "d",
	}
	return traced{Value: lattice.Value{State: lattice.Type{Shape: shapes[typ]}.Zero()}, typ: typ}
}

func deltaOf(typ string, d lattice.Delta) traced {
	v := traced{typ: typ, isDelta: true}
	if d.Len() > 0 {
		v.Value = lattice.Value{State: d.Apply(empty(typ).State), Delta: d}
	}
	return v
}

type trace struct {
	t       *testing.T
	nodes   named
	version uint64
	values  map[string]traced
}

func runTrace(t *testing.T, in traceCase) any {
	tr := &trace{t: t, nodes: in.Nodes, values: map[string]traced{}}
	out, refused := object{}, object{}
	for _, s := range in.Steps {
		if v, err := tr.run(tr.values[s.Of], s); err != nil {
			refused[s.Let], out["errors"] = "illegal", refused
		} else {
			tr.values[s.Let] = v
		}
	}
	for sort, raw := range in.Observe {
		list, _ := fromJSON(t, raw).([]any)
		switch sort {
		case "errors":
			out[sort] = refused
		case "equal":
			equal := []bool{}
			for _, names := range list {
				encoded := func(i int) []byte { return tr.values[names.([]any)[i].(string)].State.Append(nil) }
				equal = append(equal, bytes.Equal(encoded(0), encoded(1)))
			}
			out[sort] = equal
		default:
			results := object{}
			for _, name := range list {
				if v, ok := tr.values[name.(string)]; ok {
					results[name.(string)] = tr.observe(sort, v)
				}
			}
			out[sort] = results
		}
	}
	return out
}

func (tr *trace) run(v traced, s step) (traced, error) {
	w := lattice.NewWriter(tr.nodes[cmp.Or(s.Node, s.Into)])
	w.Version = tr.version
	defer func() { tr.version = max(tr.version, w.Version) }()
	next := traced{typ: v.typ}
	switch s.Op {
	case "empty":
		return empty(s.Type), nil
	case "delta":
		return deltaOf(v.typ, v.Pending()), nil
	case "merge_deltas":
		return deltaOf(v.typ, v.Delta.Join(tr.values[s.With].Delta)), nil
	case "merge":
		next.State = v.State.Merge(tr.values[s.With].State)
	case "reset_delta":
		next.State = v.State
	case "merge_delta":
		if d := tr.values[s.Delta]; d.isDelta {
			next.State = d.Delta.Apply(v.State)
		} else { // a counter or GSet can serve as a delta
			next.State = v.State.Merge(d.State)
		}
	case "prune":
		next.Value = lattice.Prune(v.Value, tr.nodes.node(s.From), w)
	case "prune_cleanup":
		next.State = lattice.Forget(v.State, tr.nodes.node(s.From))
	case "register", "set":
		next.State = register(w, s)
	case "switch_on":
		next.State = v.State.Merge(lattice.Flag(true))
	default:
		changed, err := tr.change(w, v, s)
		next.Value = v.Then(changed)
		return next, err
	}
	return next, nil
}

func register(w *lattice.Writer, s step) lattice.Register {
	return lattice.Register{Written: true, Time: s.Timestamp, By: w.ID, Data: string(s.Value)}
}

func (tr *trace) change(w *lattice.Writer, v traced, s step) (none lattice.Value, err error) {
	switch v.typ + " " + s.Op {
	case "GCounter increment":
		if !s.N.IsUint64() {
			return none, errors.New("the amount's type is unsigned")
		}
		return v.State.(lattice.Counter).Add(w, s.N.Uint64()), nil
	case "PNCounter increment":
		return v.State.(lattice.PNCounter).Add(w, s.N.Int64()), nil
	case "PNCounter decrement":
		return v.State.(lattice.PNCounter).Add(w, -s.N.Int64()), nil
	case "GSet add":
		return v.State.(lattice.GSet).Add(s.Elem), nil
	case "ORSet add":
		return v.State.(lattice.Set).Add(w, s.Elem), nil
	case "ORSet remove":
		return v.State.(lattice.Set).Remove(w, s.Elem), nil
	case "ORSet clear":
		return v.State.(lattice.Set).Clear(), nil
	case "LWWMap put":
		return v.State.(lattice.Map).Store(w, s.Key, register(w, s)), nil
	case "ORMap put":
		return v.State.(lattice.Map).Put(w, s.Key, tr.values[fromJSON(tr.t, s.Value).(string)].State)
	case "PNCounterMap increment", "PNCounterMap decrement":
		s = step{Op: "update", Key: s.Key, Initial: "PNCounter", Apply: []step{s}}
	}
	switch m := v.State.(lattice.Map); s.Op {
	case "update":
		inner := empty(s.Initial)
		if old := m.Get(s.Key); old != nil {
			inner.State = old
		}
		for _, a := range s.Apply {
			if inner, err = tr.run(inner, a); err != nil {
				return none, err
			}
		}
		return m.Store(w, s.Key, inner.State), nil
	case "remove":
		return m.Remove(w, s.Key), nil
	case "put":
		return m.BindOnly(w, s.Key, s.Elems), nil
	case "add_binding":
		return m.Bind(w, s.Key, s.Elem), nil
	case "remove_binding":
		return m.Unbind(w, s.Key, s.Elem), nil
	case "replace_binding":
		return m.Rebind(w, s.Key, s.Old, s.New), nil
	}
	tr.t.Fatalf("unknown op %q of %s", s.Op, v.typ)
	return none, nil
}

func (tr *trace) observe(sort string, v traced) any {
	switch ns := tr.nodes; sort {
	case "values":
		return plain(v.State)
	case "modified_by":
		return ns.names(lattice.Nodes(v.State)...)
	case "per_node":
		if c, ok := v.State.(lattice.PNCounter); ok {
			return object{"increments": ns.counts(c.Up), "decrements": ns.counts(c.Down)}
		}
		return ns.counts(v.State.(lattice.Counter))
	case "timestamps":
		return v.State.(lattice.Register).Time
	case "dots_from":
		set, out := v.State.(lattice.Set), object{}
		for e := range set.All() {
			out[e] = ns.names(lattice.Nodes(lattice.Counter(set.Dots(e)))...)
		}
		return out
	case "has_delta":
		return v.Pending().Len() > 0
	case "delta_ops":
		return v.Pending().Len()
	}
	tr.t.Fatalf("unknown observation %q", sort)
	return nil
}

// plain returns what a user sees of a state.
func plain(s lattice.State) any {
	switch s := s.(type) {
	case lattice.Counter:
		return s.Sum()
	case lattice.PNCounter:
		return s.Sum()
	case lattice.GSet:
		return slices.AppendSeq([]string{}, s.All())
	case lattice.Set:
		return slices.AppendSeq([]string{}, s.All())
	case lattice.Register:
		return json.RawMessage(s.Data)
	case lattice.Map:
		out := object{}
		for k, v := range s.All() {
			out[k] = plain(v)
		}
		return out
	}
	return s
}
