package entity_test

import (
	"testing"

	"github.com/troupe-go/troupe/entity"
)

// keyDeriver returns a function that calls a method with one key, and returns the key that the method has derived.
func keyDeriver(tb testing.TB, times int) func() (string, error) {
	wallets := entity.Stored[int]("wallet")
	derive := entity.Method(wallets, "derive", func(_ *int, c entity.Ctx, _ entity.None) (key string, _ error) {
		for range times {
			key = c.Key("credit")
		}
		return key, nil
	})
	sandbox := entity.NewStrictSandbox()
	tb.Cleanup(sandbox.Close)
	client, err := wallets.In(sandbox)
	if err != nil {
		tb.Fatal(err)
	}
	return func() (string, error) {
		return derive(entity.WithKey(tb.Context(), "order-1"), client, `a"é`, entity.None{})
	}
}

func TestADerivedKeyIsTheSameInEveryRelease(t *testing.T) {
	const want = "troupe.call:65c9df06243573e10a6bdc81936eff3b"
	if got, err := keyDeriver(t, 1)(); got != want || err != nil {
		t.Errorf("got %s and the error %v, want %s", got, err, want)
	}
}

func BenchmarkDerivedKey(b *testing.B) {
	b.ReportAllocs()
	if _, err := keyDeriver(b, b.N)(); err != nil {
		b.Fatal(err)
	}
}
