package inbox

import (
	"context"
	"slices"

	"github.com/troupe-go/troupe/internal/basics/batch"
	"github.com/troupe-go/troupe/internal/entities/inbox/inboxstate"
	"github.com/troupe-go/troupe/store/driver"
)

// A peek asks the store whether one inbox has an immediate message.
type peek struct {
	entity  string
	isEmpty bool // false after an error
}

// Peek begins to read an entity's inbox from the store. Concurrent reads of one type share a request, and the node
// need not host that type. The caller must call isEmpty, which waits for the result. That is false if the inbox has
// an immediate message, if the read has failed, or if ctx ends first.
func (s *Service) Peek(typ, entity string) (isEmpty func(ctx context.Context) bool) {
	queue, p := s.peeksOf(typ), &peek{entity: entity}
	ticket := queue.Add(p, 0)
	return func(ctx context.Context) bool {
		select {
		case <-ticket.Done():
			return p.isEmpty
		case <-ctx.Done():
			queue.Cancel(ticket)
			return false
		}
	}
}

func (s *Service) peeksOf(typ string) *batch.Queue[*peek] {
	found, exists := s.peeks.Load(typ)
	if !exists {
		run := func(all []*peek) { s.peekAll(driver.TypeID{Cluster: s.cluster, Type: typ}, all) }
		found, _ = s.peeks.LoadOrStore(typ, &batch.Queue[*peek]{Run: run, Overlap: batch.OverlapFor(s.db)})
	}
	return found.(*batch.Queue[*peek])
}

func (s *Service) peekAll(r driver.TypeID, all []*peek) {
	entities := make([]string, len(all))
	for i, p := range all {
		entities[i] = p.entity
	}
	slices.Sort(entities)
	entities = slices.Compact(entities)
	var pages []driver.MessagePage
	err := s.request("receive", func(ctx context.Context) (err error) {
		pages, err = s.db.Receive(ctx, r, entities, inboxstate.AtOnce)
		return err
	})
	if err != nil {
		return
	}
	for _, p := range all {
		i, _ := slices.BinarySearch(entities, p.entity)
		p.isEmpty = !mayHaveImmediate(pages[i])
	}
}

// mayHaveImmediate also counts a message that a full response has left out.
func mayHaveImmediate(p driver.MessagePage) bool {
	if len(p.Messages) == 0 {
		return p.Next == inboxstate.AtOnce
	}
	return p.Messages[0].Due == 0
}

// ReadImmediate returns the first immediate messages of an entity, or none if the store fails. An entity that
// acknowledges one of them without its delivery must then call [Service.ReadAgain].
func (s *Service) ReadImmediate(typ, entity string) []driver.Message {
	var page driver.MessagePage
	_ = s.request("receive", func(ctx context.Context) (err error) { // logged; the messages are delivered as usual
		page, err = receive(ctx, s.db, driver.TypeID{Cluster: s.cluster, Type: typ}, entity, 0)
		return err
	})
	s.delivered.addPage(&page) // a copy that is handed over later is then left to a read
	return page.Messages
}

// ReadAgain has an entity skip the messages that were read so far. The next round reads those that are still stored.
func (s *Service) ReadAgain(typ, entity string) {
	if q := s.queue(typ); q != nil {
		q.dispatcher.interrupt(entity)
	}
}
