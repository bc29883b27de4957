package entitytest_test

import (
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/entity/entitytest"
)

type Wallet struct{ Cents int64 }

var (
	Wallets = entity.Stored[Wallet]("wallet")
	_       = entity.Method(Wallets, "balance", func(w *Wallet, _ entity.Ctx, _ entity.None) (int64, error) { return w.Cents, nil })
)

func TestWalletSchema(t *testing.T) {
	entitytest.CheckSchema(t, "testdata/wallet.json", Wallets)
}

// The call belongs in a test, such as TestWalletSchema.
func ExampleCheckSchema() {
	_ = func(t *testing.T) { entitytest.CheckSchema(t, "testdata/wallet.json", Wallets) }
	// Output:
}
