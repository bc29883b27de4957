package shop

import "github.com/troupe-go/troupe/entity"

type (
	Wallet struct{}
	Room   struct{}
)

var (
	Wallets = entity.Stored[Wallet]("wallet")
	Deposit = entity.Method(Wallets, "deposit", func(*Wallet, entity.Ctx, int) (int, error) { return 0, nil })
	Balance = entity.View(Wallets, "balance", func(*Wallet, int) (int, error) { return 0, nil })
	Rooms   = entity.InMemory[Room]("room")
	Say     = entity.Method(Rooms, "say", func(*Room, entity.Ctx, string) (int, error) { return 0, nil })
)
