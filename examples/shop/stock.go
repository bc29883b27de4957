package main

import (
	"math"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
)

// Stock is the inventory of one SKU. It keeps totals, so that returning a reservation cannot overflow.
type Stock struct {
	wire.Unknown    // keeps the fields of a newer release during a rollback
	Added, Reserved int64
}

// A Delivery adds to the stock.
type Delivery struct {
	Count int64 `json:"count"`
}

// A Level is what can still be ordered.
type Level struct {
	Available int64 `json:"available"`
}

const (
	errCount    = entity.Error("a count must be at least 1")
	errOverflow = entity.Error("the stock cannot hold that many")
	errShort    = entity.Error("out of stock")
)

// The stock's type and operations.
var (
	Stocks    = entity.Stored[Stock]("stock")
	Add       = entity.Method(Stocks, "add", (*Stock).add)
	Reserve   = entity.Method(Stocks, "reserve", (*Stock).reserve)
	Release   = entity.Method(Stocks, "release", (*Stock).release)
	Available = entity.View(Stocks, "available", func(s *Stock, _ entity.None) (Level, error) { return s.level(), nil })
)

// Validate lets the gateway refuse a delivery before it is stored or sent.
func (d Delivery) Validate() error {
	if d.Count < 1 {
		return errCount
	}
	return nil
}

func (s *Stock) level() Level { return Level{s.Added - s.Reserved} }

func (s *Stock) add(_ entity.Ctx, d Delivery) (Level, error) {
	if d.Count > math.MaxInt64-s.Added {
		return Level{}, errOverflow
	}
	s.Added += d.Count
	return s.level(), nil
}

func (s *Stock) reserve(_ entity.Ctx, count int64) (Level, error) {
	if count > s.level().Available {
		return Level{}, errShort
	}
	s.Reserved += count
	return s.level(), nil
}

func (s *Stock) release(_ entity.Ctx, count int64) (Level, error) {
	s.Reserved -= count
	return s.level(), nil
}
