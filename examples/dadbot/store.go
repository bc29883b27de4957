package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"

	"github.com/troupe-go/troupe/examples/internal/nodeapp"
	"github.com/troupe-go/troupe/sbr"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/dsn"
)

// storeFlag declares the database that all nodes share.
func (f *nodeFlags) storeFlag(s *flag.FlagSet) {
	s.StringVar(&f.store, "store", "", "`database` that all nodes share, which then need no -seeds: sqlite:FILE on one machine, or postgres://USER@HOST/DATABASE; others on this machine may see a password in it: prefer the variable PGPASSWORD")
	f.set.Hide("store", withoutPassword)
}

// withoutPassword is a database as it may be printed.
func withoutPassword(text string) string {
	if strings.HasPrefix(text, "sqlite:") {
		return text
	}
	return dsn.Public(text)
}

// checkStore reads the flag, and checks the others that say how a cluster is
// founded, and kept one, against it.
func (f *nodeFlags) checkStore() (err error) {
	c := f.opts.house.Cluster
	_, lease := c.Downing.Strategy.(sbr.LeaseMajority)
	switch {
	case f.store == "" && lease && c.Leases == nil:
		return badUsage("-downing %s needs a database that all nodes share: name it with -store", f.downing)
	case f.store == "":
		return nil
	case c.RequiredContacts != 0:
		return badUsage("-required-contacts is %d, and the -store chooses the bootstrap node: leave it out", c.RequiredContacts)
	}
	f.opts.store, err = nodeapp.ParseStore(f.store)
	return err
}

// openStore opens what -store names; without one there is nothing, and nothing
// to close.
func (o *nodeOptions) openStore(ctx context.Context) (closeStore func() error, err error) {
	if o.store == nil {
		return func() error { return nil }, nil
	}
	s, err := o.store(ctx)
	switch {
	case errors.Is(err, store.ErrBadArgument):
		return nil, badUsage("-store: %w", err)
	case err != nil:
		return nil, fmt.Errorf("-store: %w", err)
	}
	o.house.Cluster.Store = s
	return s.Close, nil
}
