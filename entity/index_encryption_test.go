//go:build full || acceptance

package entity_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/troupetest"
	"github.com/troupe-go/troupe/wire"
)

// A maskCodec stands for a cipher. It writes with its current key, and reads from the oldest on. Key 0 hides nothing.
type maskCodec struct {
	current, oldest atomic.Int32
	away            atomic.Bool
}

func (*maskCodec) Name() string { return "mask" }

func mask(dst, data []byte, key byte) []byte {
	for _, b := range data {
		dst = append(dst, b^key)
	}
	return dst
}

func (c *maskCodec) Append(dst []byte, v any) ([]byte, error) {
	plain, err := wire.CBOR.Append(nil, v)
	key := byte(c.current.Load())
	return mask(append(dst, key), plain, key), err
}

func (c *maskCodec) Decode(data []byte, into any) error {
	if c.away.Load() {
		return entity.ErrTemporary
	}
	if len(data) == 0 || int32(data[0]) < c.oldest.Load() {
		return errors.New("the key is retired")
	}
	return wire.CBOR.Decode(mask(nil, data[1:], data[0]), into)
}

func (d *directory) encrypt() *maskCodec {
	keys := new(maskCodec)
	d.options = []entity.Option{entity.Codec(keys)}
	return keys
}

func TestIndexValuesAreEncodedAgainWithTheirEntity(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		keys := d.encrypt()
		d.start(1)
		d.put("u", profile{Email: "a", Points: 100})
		for key := range int32(3) {
			keys.current.Store(key)
			d.put("u", profile{Points: 1})
			keys.oldest.Store(key)
			equal(t, d.email(), "u=1")
		}
	})
}

func TestIndexServesBesideAnEntityThatCannotBeDecrypted(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		keys := d.encrypt()
		d.addIndexes(1, func() {
			d.put("lost", profile{Email: "a"})
			keys.current.Store(1)
			keys.oldest.Store(1)
			d.put("sound", profile{Email: "b"})
			keys.away.Store(true)
		})
		time.Sleep(6 * time.Minute)
		d.expectWait(0, "cannot be read", "sound: it has not answered, because the codec is unavailable")
		keys.away.Store(false)
		equal(t, d.email(), "sound")
		equal(t, d.isIncomplete(), true)
		d.expectWait(0, "lost: ", "the key is retired")
		keys.oldest.Store(0)
		d.expectStatus(20*time.Second, "ready")
		equal(t, d.email(), "lost sound")
	})
}

func TestIndexServesBesideAValueThatCannotBeDecoded(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(1)
		d.fill(3, func(i int) profile { return profile{Email: fmt.Sprint(i)} })
		w := driver.Write{Ownership: driver.Ownership{Shard: d.ring().Shard("planted"), Epoch: driver.Epoch{Term: 1}}, Entity: "u1", After: 1}
		w.Entries = []driver.IndexEntries{{Index: "email", Value: []byte("\x00\xff"), ValueOnly: true}}
		equal(t, d.db.Claim(t.Context(), w.Ownership), nil)
		equal(t, d.db.Commit(t.Context(), driver.Batch{Writer: "w", Number: 1, Writes: []driver.Write{w}}), nil)
		var got []any
		for e, err := range d.App(0).byEmail.Find(t.Context(), d.App(0).Client, prefix()) {
			got = append(got, e.ID, errors.Is(err, entity.ErrIncomplete))
		}
		equal(t, fmt.Sprint(got), "[u0 false u2 false  true]")
		d.expectStatus(6*time.Second, "ready")
		equal(t, d.email(), "u0 u1 u2")
	})
}

func TestIndexWithHashedKeys(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.start(1)
		d.put("u", profile{Email: "ann@example.com"})
		for _, secret := range []string{"the first secret", "the second secret"} {
			old := ok(index.List(t.Context(), d.Node(0)))[0].Name
			d.secret = []byte(secret)
			d.restart(0)
			equal(t, d.email("ann@example.com")+","+d.email("ann"), "u,")
			equal(t, fmt.Sprint(d.edit("thief", profile{Email: "ann@example.com"})), `entity: duplicate key in index "email"`)
			equal(t, ok(index.Drop(t.Context(), d.Node(0), "profile", old)), true)
			d.rebuild()
			d.expectStatus(time.Second, "ready")
			equal(t, strings.Contains(fmt.Sprint(ok(d.db.EntriesOf(t.Context(), d.ring(), []string{"u"}))), "example"), false)
		}
		_, err := idsIn(t.Context(), d.App(0).byEmail, d.App(0).Client, entity.IndexQuery{From: "a"})
		equal(t, errors.Is(err, store.ErrBadArgument), true)
		d.remove("u")
		equal(t, d.email(), "")
	})
}

func TestIndexOfAnEncryptedTypeMustChooseItsKeys(t *testing.T) {
	none := func(*profile) ([]entity.IndexKey, int) { return nil, 0 }
	for key, encrypts := range []bool{false, true} {
		bubble(t, key, func(t *testing.T) {
			keys := new(maskCodec)
			keys.current.Store(int32(key))
			node := troupetest.New[int](t, 1, nil, func(_ int, c *troupe.Config) { c.Store = store.NewMemory() }).Node(0)
			join := func(name string, choose func(*entity.Index[profile, int])) string {
				typ := entity.Stored[profile](name, entity.Codec(keys))
				entity.NewIndex(typ, "other", none).PlainKeys()
				choose(entity.NewIndex(typ, "email", none))
				_, err := typ.Join(node)
				return fmt.Sprint(err)
			}
			refusal := join("forgotten", func(x *entity.Index[profile, int]) { x.Unique() })
			for _, part := range []string{`"email", f).Hashed(secret)`, `"email", f).PlainKeys()`} {
				equal(t, strings.Contains(refusal, part), encrypts)
			}
			equal(t, join("plain", func(x *entity.Index[profile, int]) { x.PlainKeys() }), "<nil>")
			equal(t, join("hashed", func(x *entity.Index[profile, int]) { x.Hashed(make([]byte, 16)) }), "<nil>")
			equal(t, strings.Contains(join("unset", func(x *entity.Index[profile, int]) { x.Hashed(nil) }), "a secret of at least 16 bytes"), true)
		})
	}
}

func TestIndexWithAnOldSecretServesUntilTheNewOneIsReady(t *testing.T) {
	onDirectories(t, func(t *testing.T, d *directory) {
		d.secret = []byte("the first secret")
		d.start(1)
		d.put("u", profile{Email: "a"})
		var next *entity.Index[profile, int]
		d.declare = func(typ *entity.Type[profile]) {
			next = entity.NewIndex(typ, "next", func(s *profile) ([]entity.IndexKey, int) { return []entity.IndexKey{{s.Email}}, 0 })
			next.Unique().Hashed([]byte("the second secret"))
		}
		d.db.paused.Store(true)
		d.restart(0)
		equal(t, d.email("a"), "u")
		d.db.paused.Store(false)
		equal(t, ok(idsIn(t.Context(), next, d.App(0).Client, prefix("a"))), "u")
	})
}

// awayCodec is a codec whose key service does not answer.
type awayCodec struct{ wire.Codec }

func (awayCodec) Name() string                       { return "away" }
func (awayCodec) Append([]byte, any) ([]byte, error) { return nil, entity.ErrTemporary }

func TestIndexOfAnUnavailableCodecMustChooseItsKeys(t *testing.T) {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	typ := entity.Stored[profile]("profile", entity.Codec(awayCodec{wire.CBOR}))
	x := entity.NewIndex(typ, "email", func(*profile) ([]entity.IndexKey, int) { return nil, 0 })
	_, err := typ.In(sandbox)
	equal(t, strings.Contains(fmt.Sprint(err), "PlainKeys()"), true)
	x.PlainKeys()
	ok(typ.In(sandbox))
}
