package engine

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"testing"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/store/driver"
)

func TestAStoredResultAnswersOnlyItsOwnCommand(t *testing.T) {
	const refused = actor.Error("refused")
	first := Command{Key: "k", Name: "pay", Payload: []byte("10")}
	reply := first.encodeResult([]byte("paid"), nil)
	damaged := bytes.Clone(reply)
	damaged[len(damaged)-1]++
	renamed := func(variantsErr error, names ...string) Command {
		return Command{Key: "k", Name: "charge", Payload: first.Payload, Variants: func(match func(string, []byte) bool) error {
			for _, name := range names {
				match(name, first.Payload)
			}
			return variantsErr
		}}
	}
	for _, c := range []struct {
		name   string
		repeat Command
		stored []byte
		want   string
		err    error
	}{
		{"the same command", first, reply, "paid", nil},
		{"a stored error", first, first.encodeResult(nil, refused), "", refused},
		{"another payload", Command{Key: "k", Name: "pay", Payload: []byte("11")}, reply, "", ErrKeyReused},
		{"the same bytes, split elsewhere", Command{Key: "k", Name: "pay1", Payload: []byte("0")}, reply, "", ErrKeyReused},
		{"a variant, followed by one that differs", renamed(nil, "pay", "bill"), reply, "paid", nil},
		{"no matching variant", renamed(nil, "bill"), reply, "", ErrKeyReused},
		{"variants that cannot be read", renamed(errors.New("outage")), reply, "", ErrTemporary},
		{"a redelivery, which has no key", Command{Name: "b"}, Command{Name: "a"}.encodeResult([]byte("paid"), nil), "paid", nil},
		{"a damaged result", first, damaged, "", ErrUnreadable},
		{"a truncated result", first, reply[:resultHeader-1], "", ErrUnreadable},
	} {
		if got, err := c.repeat.decodeResult(c.stored, nil); string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %q, %v; want %q, %v", c.name, got, err, c.want, c.err)
		}
	}
}

func TestKeyFilterCallsAKeyNewOnlyWhileItHasAllKeys(t *testing.T) {
	seed := maphash.MakeSeed()
	var f keyFilter
	for i := range filterAfter {
		if f.due() || f.add(seed, "a") {
			t.Fatalf("after %d lookups, the empty filter is due or calls a key new", i)
		}
	}
	if !f.due() {
		t.Fatalf("the filter is not due after %d lookups", filterAfter)
	}
	f.known = &knownKeys{hashes: map[uint32]struct{}{}}
	if first, second := f.add(seed, "a"), f.add(seed, "a"); !first || second {
		t.Errorf("a key is new: %v at first, %v again; want true, false", first, second)
	}
	for i := uint32(0); len(f.known.hashes) < maxFilterKeys; i++ {
		f.known.hashes[i] = struct{}{}
	}
	if isNew := f.add(seed, "b"); isNew || f.known != nil {
		t.Errorf("a full filter calls a key new (%v) or keeps its hashes (%v); want neither", isNew, f.known != nil)
	}
}

func TestAnEntityWithFewKeysLearnsThemAllFromItsLoad(t *testing.T) {
	seed := maphash.MakeSeed()
	list := &driver.KeyList{Asked: "key:new"}
	for n := 1; n <= listedKeys; n++ {
		list.Keys = append(list.Keys, fmt.Sprint("key:", n))
		var f keyFilter
		f.learn(seed, &keyRead{"key:new", new(driver.Result), list})
		_, wasRead := f.takeRead(seed, "key:new")
		got := [...]bool{wasRead, f.due(), f.add(seed, "key:other"), f.add(seed, "key:new"), f.add(seed, "key:1")}
		if want := [...]bool{true, n == listedKeys, n < listedKeys, false, false}; got != want {
			t.Errorf("with %d keys, read, due and three times new are %v; want %v", n, got, want)
		}
	}
}
