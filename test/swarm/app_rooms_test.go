package swarm

import (
	"time"

	"github.com/troupe-go/troupe/entity"
)

func (a *app) declareRooms() *entity.Type[Room] {
	rooms := entity.InMemory[Room]("room", entity.KeepOnMove())
	a.said = entity.Push[Pushed](rooms, "said")
	a.say = entity.Method(rooms, "say", func(r *Room, c entity.Ctx, _ entity.None) (int, error) {
		r.Said++
		a.checkStateIsKept(c.ID(), r.Said)
		a.said(c, Pushed{Pos: r.Said})
		return r.Said, nil
	})
	a.look = entity.View(rooms, "look", func(r *Room, _ entity.None) (Room, error) { return *r, nil })
	entity.OnPresence(rooms, func(r *Room, _ entity.Ctx, present []Guest) error {
		r.Online = names(present)
		return nil
	})
	entity.OnActivate(rooms, func(_ *Room, c entity.Ctx) (func(), error) { return a.activate(c) })
	return rooms
}

// checkStateIsKept checks that a room counts on from its previous call, unless something has failed in between.
func (a *app) checkStateIsKept(id string, count int) {
	var last handling
	a.locked(func() { last, a.lastSaid[id] = a.lastSaid[id], handling{a.index, time.Now(), count} })
	if count != last.count+1 && !a.failedIn(since(last.at), anyLayer) {
		a.failf("move: %s has counted %d on node %d, and then %d on node %d", id, last.count, last.node, count, a.index)
	}
}
