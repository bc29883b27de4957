package entitytest_test

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
)

// A cipher hides the output of another codec. It also reads the data from before its adoption.
type cipher struct{ inner wire.Codec }

func (cipher) Name() string { return "cipher" }

func (c cipher) Append(dst []byte, v any) ([]byte, error) {
	plain, err := c.inner.Append(nil, v)
	return hex.AppendEncode(append(dst, "\xff"+rand.Text()[:8]...), plain), err
}

func (c cipher) Decode(data []byte, into any) error {
	if data[0] != 0xff {
		return c.inner.Decode(data, into)
	}
	plain, err := hex.AppendDecode(nil, data[9:])
	return errors.Join(err, c.inner.Decode(plain, into))
}

// plainJSON is a codec that does not use a built-in one.
type plainJSON struct{ wire.Codec }

func (plainJSON) Name() string                       { return "plain" }
func (plainJSON) Decode(data []byte, into any) error { return json.Unmarshal(data, into) }

type (
	stock    struct{ OnHand int }
	retagged struct {
		OnHand int `json:"on_hand"`
	}
)

func add[S any](t *testing.T, sandbox *entity.Sandbox, codec wire.Codec, n int, field func(*S) *int) int {
	typ := entity.Stored[S]("item", entity.Codec(codec))
	op := entity.Method(typ, "add", func(s *S, _ entity.Ctx, n int) (int, error) {
		*field(s) += n
		return *field(s), nil
	})
	client, joinErr := typ.In(sandbox)
	sum, err := op(t.Context(), client, "lamp", n)
	if err := errors.Join(joinErr, err); err != nil {
		t.Fatal(err)
	}
	sandbox.Restart()
	return sum
}

func TestANewTagIsSafeUnderEncryption(t *testing.T) {
	for _, inner := range []wire.Codec{wire.CBOR, wire.JSON} {
		synctest.Test(t, func(t *testing.T) {
			sandbox := entity.NewStrictSandbox()
			defer sandbox.Close()
			add(t, sandbox, inner, 500, func(s *stock) *int { return &s.OnHand })
			deployed := add(t, sandbox, cipher{inner}, 1, func(s *retagged) *int { return &s.OnHand })
			rolledBack := add(t, sandbox, cipher{inner}, 1, func(s *stock) *int { return &s.OnHand })
			if deployed != 501 || rolledBack != 502 {
				t.Errorf("%s: got the stocks %d and %d, want 501 and 502", inner.Name(), deployed, rolledBack)
			}
		})
	}
}

func TestAFileWithoutTheNewerDetailsStillPasses(t *testing.T) {
	path := filepath.Join(t.TempDir(), "schema.json")
	err := os.WriteFile(path, []byte(`{"entity":"t","storage":"stored","states":{"state":{"":"cipher entitytest_test.stock"}}}`), 0o600)
	if got := stored[stock](entity.Codec(cipher{wire.CBOR}))(t, path); got != "" || err != nil {
		t.Errorf("got %q and %v, want no failure", got, err)
	}
}

func TestAViewIsCheckedWithItsTypesCodec(t *testing.T) {
	type cart struct {
		Total *int
		Mean  float64
		cache int
	}
	synctest.Test(t, func(t *testing.T) {
		sandbox := entity.NewStrictSandbox()
		defer sandbox.Close()
		typ := entity.Stored[cart]("cart", entity.Codec(cipher{wire.CBOR}))
		fill := entity.Method(typ, "fill", func(c *cart, _ entity.Ctx, n int) (int, error) { c.Total = &n; return n, nil })
		caching := entity.View(typ, "caching", func(c *cart, n int) (int, error) { c.cache = n; return c.cache, nil })
		changing := entity.View(typ, "changing", func(c *cart, n int) (int, error) { *c.Total = n; return n, nil })
		empty := entity.Method(typ, "empty", func(c *cart, _ entity.Ctx, n int) (int, error) { c.Mean = math.NaN(); return n, nil })
		client, joinErr := typ.In(sandbox)
		_, emptyErr := empty(t.Context(), client, "b", 0)
		_, nanErr := caching(t.Context(), client, "b", 0)
		_, fillErr := fill(t.Context(), client, "a", 1)
		_, err := caching(t.Context(), client, "a", 2)
		if err := errors.Join(joinErr, emptyErr, nanErr, fillErr, err); err != nil {
			t.Errorf("a view that sets an unstored field: %v", err)
		}
		_, err = changing(t.Context(), client, "a", 3)
		if !errors.Is(err, entity.ErrViewChanged) {
			t.Errorf("a view that sets a stored field: got %v, want ErrViewChanged", err)
		}
	})
}
