package inbound

// openRequests has the open requests of one sender. Each keeps its place, so neither adding nor removing
// it needs a search. The zero value is empty.
type openRequests struct {
	places []openRequest
	free   []int32 // the last is used first, because it is still in the processor's cache
}

type openRequest struct {
	token  uint64
	shard  int32
	isUsed bool
}

// shrinkAbove is the number of places from which an emptied set gives up its memory.
const shrinkAbove = 4096

func (o *openRequests) len() int { return len(o.places) - len(o.free) }

// add returns the place of a new request.
func (o *openRequests) add(token uint64, shard int32) (place int32) {
	if last := len(o.free) - 1; last >= 0 {
		place, o.free = o.free[last], o.free[:last]
	} else {
		place, o.places = int32(len(o.places)), append(o.places, openRequest{})
	}
	o.places[place] = openRequest{token, shard, true}
	return place
}

// remove does nothing if the request has been removed before.
func (o *openRequests) remove(place int32, token uint64) {
	if int(place) >= len(o.places) || !o.places[place].isUsed || o.places[place].token != token {
		return
	}
	o.places[place].isUsed = false
	o.free = append(o.free, place)
	if o.len() == 0 && len(o.places) > shrinkAbove {
		*o = openRequests{}
	}
}

// all yields the token and the shard of each request.
func (o *openRequests) all(yield func(token uint64, shard int) bool) {
	for _, r := range o.places {
		if r.isUsed && !yield(r.token, int(r.shard)) {
			return
		}
	}
}
