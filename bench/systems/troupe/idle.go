package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/troupe-go/troupe/bench/driver"
	"github.com/troupe-go/troupe/bench/work"
	"github.com/troupe-go/troupe/entity"
)

// idleEntities measures the memory of entities of package entity that have each handled one call.
func idleEntities(r *driver.Run) error {
	node, err := startNode([]string{hostRole})
	if err != nil {
		return err
	}
	client, err := orderCounters.Join(node, orderSharding)
	if err != nil {
		return err
	}
	return r.Resident(func(n int) error {
		if err := activate(client, n); err != nil {
			return err
		}
		live := 0
		for _, s := range client.Region().Hosted() {
			live += s.Entities
		}
		if live != n {
			return fmt.Errorf("%d of %d entities are live", live, n)
		}
		return nil
	})
}

// activate calls n entities once each.
func activate(client *entity.Client[int64], n int) error {
	var all sync.WaitGroup
	errs := make([]error, work.Askers)
	for caller := range errs {
		all.Go(func() {
			for i := caller; i < n && errs[caller] == nil; i += len(errs) {
				_, errs[caller] = countOrder(context.Background(), client, "e"+strconv.Itoa(i), work.Order{})
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}
