//go:build full || acceptance

package shardsim

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"
)

var digests = flag.String("digests", "", "write a digest of each seed's outputs to this file")

// A digest hashes values without the names of their types and fields.
type digest struct {
	sum   uint64
	types map[reflect.Type]uint64
	steps int
}

func (d *digest) word(x uint64) { d.sum = (d.sum ^ x) * 1099511628211; d.sum ^= d.sum >> 29 }

func (d *digest) text(s string) {
	d.word(uint64(len(s)))
	for i := range len(s) {
		d.sum = (d.sum ^ uint64(s[i])) * 1099511628211
	}
}

var timeType, errorType = reflect.TypeFor[time.Time](), reflect.TypeFor[error]()

func (d *digest) add(values ...any) {
	for _, v := range values {
		d.value(reflect.ValueOf(v))
	}
}

func (d *digest) value(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		d.word(map[bool]uint64{true: 1, false: 2}[v.Bool()])
	case reflect.Int, reflect.Int64:
		d.word(uint64(v.Int()))
	case reflect.Uint8, reflect.Uint64:
		d.word(v.Uint())
	case reflect.String:
		d.text(v.String())
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			d.text(string(v.Bytes()))
			return
		}
		d.word(uint64(v.Len()))
		for i := range v.Len() {
			d.value(v.Index(i))
		}
	case reflect.Struct:
		if v.Type() == timeType {
			d.word(uint64(v.Interface().(time.Time).UnixNano()))
			return
		}
		for i := range v.NumField() {
			d.value(v.Field(i))
		}
	case reflect.Pointer, reflect.Interface:
		switch {
		case v.IsNil():
			d.word(0)
		case v.Type() == errorType:
			d.text(v.Interface().(error).Error())
		default:
			t := v.Elem().Type()
			if d.types[t] == 0 {
				d.types[t] = uint64(len(d.types) + 1)
			}
			d.word(d.types[t])
			d.value(v.Elem())
		}
	default:
		panic(v.Type())
	}
}

func (d *digest) step(n *node, out any) {
	d.steps++
	d.add(n.id.UID, n.w.now, out)
	r := n.region
	switch reflect.TypeOf(out).PkgPath()[len("github.com/troupe-go/troupe/shard/internal/"):] {
	case "region":
		d.add(r.Waits(), r.Peers(), r.Registered(), r.Disagrees(), r.Arrived(), r.Term(), r.Coordinator(), r.Last(n.w.now))
		for _, shard := range n.w.shards {
			if r.Moving(shard, n.w.now) {
				d.text(shard)
			}
			if home, since, ok := r.Leaving(shard); ok {
				d.add(home, since)
			}
		}
	case "coordinator":
		d.add(n.coordinator.Waits(), n.coordinator.Term())
		if d.steps%8 == 0 {
			d.add(n.coordinator.Awaited(), n.coordinator.Describe(), r.Hosted())
		}
	default:
		d.add(n.ring.Waits(), n.ring.Alone())
		shard := n.w.shards[d.steps%len(n.w.shards)]
		home, _ := n.ring.Home(shard)
		assigned, _ := n.ring.Assigned(shard)
		d.add(home, assigned, n.ring.Why(shard))
	}
}

// TestDigests records what the cores do, so that two commits can be compared.
func TestDigests(t *testing.T) {
	if *digests == "" {
		return
	}
	var text strings.Builder
	for s := *first; s < *first+*seeds; s++ {
		d := &digest{types: map[reflect.Type]uint64{}}
		stepped = d.step
		name, w := "deployment", (*world)(nil)
		if i := int(s % 7); i < len(scenarios) {
			name, w = scenarios[i].name, scenarios[i].play(s, none, false)
		} else {
			w = deploy(s, none, false)
		}
		fmt.Fprintf(&text, "%s %d %d %x %.80q\n", name, s, d.steps, d.sum, w.failure)
	}
	stepped = nil
	must(t, os.WriteFile(*digests, []byte(text.String()), 0o600))
}
