package main

import (
	"maps"
	"time"

	"github.com/troupe-go/troupe/entity"
)

// A Site has a copy of each of its twins in memory.
type Site struct {
	Twins   map[string]Twin // by the device's name
	Counted time.Time       // when they were read from the store
}

// A Device is a twin with its name in the site.
type Device struct {
	Name string `json:"name"`
	Twin Twin   `json:"twin"`
}

// A Summary has a site's totals.
type Summary struct {
	Devices int       `json:"devices"`
	Online  int       `json:"online"`
	Watts   int       `json:"watts"` // of the online devices
	Counted time.Time `json:"counted"`
}

// The sites and their operations.
var (
	Sites   = entity.InMemory[Site]("site", entity.KeepOnMove())
	Changed = entity.Push[Device](Sites, "changed")
	Update  = entity.Method(Sites, "update", (*Site).update)
	Devices = entity.Method(Sites, "devices", (*Site).devices) // a socket would watch it if it were a view
	Totals  = entity.View(Sites, "totals", (*Site).totals)
)

func init() { entity.OnActivate(Sites, (*Site).recount) }

// recount reads the twins from their index, unless the state has come with a move.
func (s *Site) recount(c entity.Ctx) (cleanup func(), err error) {
	if !s.Counted.IsZero() {
		return nil, nil
	}
	for e, err := range BySite.Find(c, Twins, entity.IndexQuery{Prefix: entity.IndexKey{c.ID()}}) {
		if err != nil {
			return nil, err
		}
		parts := entity.SplitID(e.ID)
		s.put(Device{parts[len(parts)-1], e.Value})
	}
	s.Counted = time.Now().UTC()
	return nil, nil
}

// update ignores old versions, because tasks may repeat and overtake each other.
func (s *Site) update(c entity.Ctx, d Device) (entity.None, error) {
	if d.Twin.Version > s.Twins[d.Name].Version {
		s.put(d)
		Changed(c, d)
	}
	return entity.None{}, nil
}

func (s *Site) put(d Device) {
	if s.Twins == nil {
		s.Twins = map[string]Twin{}
	}
	s.Twins[d.Name] = d.Twin
}

func (s *Site) devices(entity.Ctx, entity.None) (map[string]Twin, error) {
	return maps.Clone(s.Twins), nil
}

func (s *Site) totals(entity.None) (Summary, error) {
	sum := Summary{Devices: len(s.Twins), Counted: s.Counted}
	for _, twin := range s.Twins {
		if twin.Online {
			sum.Online++
			sum.Watts += twin.Reported.Watts
		}
	}
	return sum, nil
}
