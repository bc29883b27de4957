package work

import (
	"hash/maphash"
	"maps"
	"sync"
	"time"
)

// runningAttempts has the attempts in progress. It is split by caller, so that they rarely meet at a lock.
type runningAttempts struct {
	seed  maphash.Seed
	parts [64]runningPart
}

type runningPart struct {
	mu        sync.Mutex
	bySubject map[Subject]tracked
}

func (r *runningAttempts) partOf(caller string) *runningPart {
	return &r.parts[maphash.String(r.seed, caller)%uint64(len(r.parts))]
}

// add records an attempt in place of its subject's last one.
func (r *runningAttempts) add(s Subject, t tracked) {
	p := r.partOf(s.Caller)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bySubject == nil {
		p.bySubject = map[Subject]tracked{}
	}
	p.bySubject[s] = t
}

// remove drops the attempt that has begun at a time, unless a later one has replaced it.
func (r *runningAttempts) remove(s Subject, since time.Time) {
	p := r.partOf(s.Caller)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bySubject[s].Since.Equal(since) {
		delete(p.bySubject, s)
	}
}

func (r *runningAttempts) of(caller string) map[Subject]tracked {
	found := map[Subject]tracked{}
	r.partOf(caller).copyTo(found)
	maps.DeleteFunc(found, func(s Subject, _ tracked) bool { return s.Caller != caller })
	return found
}

func (r *runningAttempts) all() map[Subject]tracked {
	found := map[Subject]tracked{}
	for i := range r.parts {
		r.parts[i].copyTo(found)
	}
	return found
}

func (p *runningPart) copyTo(to map[Subject]tracked) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.Copy(to, p.bySubject)
}
