package main

import (
	"time"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
)

type Bonus struct {
	Cents       uint32 `json:"cents"`
	Instalments int    `json:"instalments" jsonschema:"minimum=1,maximum=12"`
}

func (b *Bonus) Grant(c entity.Ctx, granted Bonus) (entity.None, error) {
	*b = granted
	PayOut.Remind(c, "next", deliver.After(time.Second), entity.None{})
	return entity.None{}, nil
}

func (b *Bonus) PayOut(c entity.Ctx, _ entity.None) (entity.None, error) {
	b.Instalments--
	if b.Instalments > 0 {
		PayOut.Remind(c, "next", deliver.After(time.Second), entity.None{})
	}
	return entity.None{}, Deposit.Send(c, Wallets, c.ID(), Amount{b.Cents})
}

var (
	Bonuses = entity.Stored[Bonus]("bonus")
	Grant   = entity.Method(Bonuses, "grant", (*Bonus).Grant)
	PayOut  entity.Op[Bonus, entity.None, entity.None]
)

func init() { PayOut = entity.Method(Bonuses, "pay-out", (*Bonus).PayOut) }

func bonusRoutes(api *gateway.API) { gateway.Post(api, "/staff/bonuses/{id}", Bonuses, Grant) }
