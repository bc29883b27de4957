//go:build full || acceptance

package crdt_test

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-go/troupe/crdt"
	"github.com/troupe-go/troupe/internal/basics/member"
)

type (
	placeV1 struct{ Room string }
	placeV2 struct {
		Room  string
		Floor int
	}
	deviceV1 struct {
		ID    string
		Home  placeV1
		Last  *placeV1
		Route [30]placeV1
	}
	deviceV2 struct {
		Since time.Time
		ID    string
		Home  placeV2
		Last  *placeV2
		Route [30]placeV2
		Port  *int
		Spare placeV2
	}
)

func (deviceV1) TypeName() string { return "device" }
func (deviceV2) TypeName() string { return "device" }

// upgraded returns v as the next version of the program reads it.
func upgraded[New crdt.Value[New], Old crdt.Value[Old]](t *testing.T, v Old) New {
	t.Helper()
	next, err := crdt.Unmarshal[New](encoded(t, v))
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func TestAddingAFieldKeepsElementsAndKeys(t *testing.T) {
	w := crdt.NewWriter(member.ID{UID: 1})
	old := deviceV1{ID: "a\xff", Home: placeV1{"hall"}, Last: &placeV1{}, Route: [30]placeV1{29: {"attic"}}}
	same := deviceV2{ID: "a\xff", Home: placeV2{Room: "hall"}, Last: &placeV2{}, Route: [30]placeV2{29: {Room: "attic"}}}

	set := upgraded[crdt.ORSet[deviceV2]](t, crdt.ORSet[deviceV1]{}.Add(w, old))
	if read := slices.Collect(set.All())[0]; !set.Contains(same) || set.Add(w, same).Len() != 1 || set.Remove(w, read).Len() != 0 {
		t.Error("the ORSet does not recognize its element")
	}
	if !upgraded[crdt.GSet[deviceV2]](t, crdt.GSet[deviceV1]{}.Add(old)).Contains(same) {
		t.Error("the GSet does not recognize its element")
	}
	counts := upgraded[crdt.PNCounterMap[deviceV2]](t, crdt.PNCounterMap[deviceV1]{}.Add(w, old, 2)).Add(w, same, 1)
	if counts.Get(same) != 3 || counts.Remove(w, same).Len() != 0 {
		t.Errorf("count = %d in %d keys, want 3 in 1", counts.Get(same), counts.Len())
	}
	links := upgraded[crdt.ORMultiMap[deviceV2, deviceV2]](t, crdt.ORMultiMap[deviceV1, deviceV1]{}.Put(w, old, old))
	if links.RemoveBinding(w, same, same).Len() != 0 {
		t.Error("the ORMultiMap does not recognize its binding")
	}
	if !upgraded[crdt.GSet[deviceV1]](t, crdt.GSet[deviceV2]{}.Add(same)).Contains(old) {
		t.Error("the old version does not recognize the element of the new one")
	}

	// A pointer to zero differs from nil.
	distinct := crdt.GSet[deviceV2]{}.Add(deviceV2{}).Add(deviceV2{Port: new(0)}).Add(deviceV2{Last: &placeV2{}}).Add(deviceV2{Spare: placeV2{Floor: 1}})
	if distinct.Len() != 4 {
		t.Errorf("%d distinct elements, want 4", distinct.Len())
	}
}

type (
	latest[V any]    struct{ R crdt.LWWRegister[V] }
	tagged[K, V any] struct{ N int }
	nestedArguments  = tagged[map[string][]*placeV1, latest[time.Time]]
)

func (a latest[V]) Merge(b latest[V]) latest[V] { return latest[V]{a.R.Merge(b.R)} }

func TestTypeNamesOmitPackages(t *testing.T) {
	own, err := crdt.Bind[latest[placeV1]]()
	if want := "latest[placeV1]"; err != nil || own.Type.Name != want {
		t.Errorf("name = %q, %v; want %q", own.Type.Name, err, want)
	}
	set, err := crdt.Bind[crdt.GSet[nestedArguments]]()
	if want := "GSet[tagged[map[string][]*placeV1,latest[Time]]]"; err != nil || set.Type.Name != want {
		t.Errorf("name = %q, %v; want %q", set.Type.Name, err, want)
	}
}
