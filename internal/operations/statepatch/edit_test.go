package statepatch

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
)

type login struct {
	Name string
	Hash string `cbor:"hash" json:"-"`
}

type account struct {
	Balance uint64
	Owner   *login
	Users   []login
	Raw     map[string]json.RawMessage
	List    []json.RawMessage
}

type accounts struct{}

func (accounts) NewState() any { return new(account) }

func (accounts) RecordOf(state any) (driver.Record, error) {
	data, err := wire.CBOR.Append(nil, state)
	return driver.Record{Data: data}, err
}

func (accounts) StateOf(r driver.Record) (any, error) {
	state := new(account)
	return state, wire.CBOR.Decode(r.Data, state)
}

func newAccount() *account {
	spaced := json.RawMessage(`{"b": 1, "a": "<"}`)
	return &account{math.MaxUint64, &login{"ann", "h1"}, []login{{"bob", "h2"}}, map[string]json.RawMessage{"x": spaced}, []json.RawMessage{spaced}}
}

func TestAPatchChangesOnlyWhatItNames(t *testing.T) {
	shown, _ := Marshal(newAccount())
	for patch, change := range map[string]func(*account){
		`{"Balance":18446744073709551614}`: func(a *account) { a.Balance-- },
		`{"Owner":{"Name":"eve"}}`:         func(a *account) { a.Owner.Name = "eve" },
		`{"Owner":null}`:                   func(a *account) { a.Owner = nil },
		`{"Raw":{"y":[1, 2]}}`:             func(a *account) { a.Raw["y"] = []byte("[1,2]") },
		`{"Raw":{"x":{"b":2}}}`:            func(a *account) { a.Raw["x"] = []byte(`{"a":"<","b":2}`) },
		`{"List":[{"b":1,"a":"<"},7]}`:     func(a *account) { a.List = append(a.List, []byte("7")) },
	} {
		want := newAccount()
		change(want)
		for _, base := range [][]byte{shown, nil} {
			record, err := Edit{base, Overlay(shown, []byte(patch))}.Apply(accounts{}, newAccount())
			if got, _ := (accounts{}).StateOf(record); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %+v and error %v, want %+v", patch, got, err, want)
			}
		}
	}
}

func TestARefusalNamesTheField(t *testing.T) {
	for _, c := range [][3]string{
		{`{"Balance":18446744073709551614}`, `{"Balance":1}`, "was read: state.Balance"},
		{`{}`, `{"Balance":1}`, "was read: state.Balance"},
		{`{"Users":[{"Name":"bob"}]}`, `{"Users":[{"Name":"eve"}]}`, "login.Hash"},
		{`{"List":[{"b":1,"a":"<"}]}`, `{"List":[7,{"b":1,"a":"<"}]}`, "all of state.List"},
	} {
		_, err := Edit{[]byte(c[0]), []byte(c[1])}.Apply(accounts{}, newAccount())
		if !strings.Contains(fmt.Sprint(err), c[2]) {
			t.Errorf("from %s to %s: got the error %v, want %q", c[0], c[1], err, c[2])
		}
	}
}

type orderLine struct {
	SKU   string
	Price int
	Notes []string       `json:",omitempty"`
	Parts map[string]int `json:",omitempty"`
	Cost  int            `cbor:"cost" json:"-"`
}

type order struct {
	Lines []orderLine
	ByID  map[string]*orderLine
}

// orders stores empty lists and maps, as an entity does.
type orders struct{}

func (orders) NewState() any { return new(order) }

func (orders) RecordOf(state any) (driver.Record, error) {
	return driver.Record{Data: wire.CBOR.(structure.ExactAppender).AppendExact(nil, state)}, nil
}

func (orders) StateOf(r driver.Record) (any, error) {
	state := new(order)
	return state, wire.CBOR.Decode(r.Data, state)
}

func TestEmptyListsAndMapsNeitherPreventARepairNorGetLost(t *testing.T) {
	newOrder := func() *order {
		return &order{
			[]orderLine{{SKU: "a", Notes: []string{}}, {SKU: "b"}, {SKU: "c", Parts: map[string]int{}}},
			map[string]*orderLine{"x": {Notes: []string{}}, "y": {Parts: map[string]int{}}},
		}
	}
	for name, change := range map[string]func(*order){
		"two prices":         func(o *order) { o.Lines[0].Price, o.Lines[1].Price = 1, 2 },
		"all prices":         func(o *order) { o.Lines[0].Price, o.Lines[1].Price, o.Lines[2].Price = 1, 2, 3 },
		"reversed":           func(o *order) { slices.Reverse(o.Lines) },
		"inserted":           func(o *order) { o.Lines = slices.Insert(o.Lines, 0, orderLine{SKU: "d"}) },
		"removed and edited": func(o *order) { o.Lines[0].Price, o.Lines = 1, slices.Delete(o.Lines, 1, 2) },
		"edited and moved":   func(o *order) { o.Lines[0].Price = 1; slices.Reverse(o.Lines) },
		"filled":             func(o *order) { o.Lines[0].Notes, o.Lines[2].Parts = []string{"gift"}, map[string]int{"cap": 1} },
		"entries":            func(o *order) { delete(o.ByID, "x"); o.ByID["y"].Price = 1 },
	} {
		want := newOrder()
		change(want)
		text, _ := Marshal(want)
		record, err := Edit{State: text}.Apply(orders{}, newOrder())
		if got, _ := (orders{}).StateOf(record); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %#v and error %v, want %#v", name, got, err, want)
		}
	}
	hiding := newOrder()
	hiding.Lines[1].Cost = 5
	if _, err := (Edit{State: []byte(`{"Lines":[{"SKU":"b"},{"SKU":"a"},{"SKU":"c"}]}`)}).Apply(orders{}, hiding); err == nil {
		t.Error("lines with a hidden value were reordered")
	}
}

// An edit that also adds or removes lines does not show which line has become which.
func TestAnEditedLineKeepsItsEmptyMapIfItMayHaveMoved(t *testing.T) {
	stored := &order{Lines: []orderLine{{SKU: "a", Parts: map[string]int{"cap": 1}}, {SKU: "b", Parts: map[string]int{}}, {SKU: "c"}}}
	for _, lines := range []string{
		`{"SKU":"b","Price":1},{"SKU":"c"}`,
		`{"SKU":"b","Price":1}`,
		`{"SKU":"b","Price":1},{"SKU":"c","Price":1}`,
		`{"SKU":"a","Parts":{"cap":1}},{"SKU":"new"},{"SKU":"b","Price":1},{"SKU":"c"}`,
		`{"SKU":"new"},{"SKU":"a","Price":1},{"SKU":"b","Price":1},{"SKU":"c","Price":1}`,
	} {
		record, err := Edit{State: []byte(`{"Lines":[` + lines + `]}`)}.Apply(orders{}, stored)
		got, _ := orders{}.StateOf(record)
		hasMap := func(l orderLine) bool { return l.SKU == "b" && l.Parts != nil }
		if !slices.ContainsFunc(got.(*order).Lines, hasMap) {
			t.Errorf("%s: got %#v and error %v, want an empty map in line b", lines, got, err)
		}
	}
}

func TestALongListIsEditedAndShortenedInSeparateRepairs(t *testing.T) {
	var stored, edited, shortened, both order
	for i := range 2000 {
		line := orderLine{SKU: fmt.Sprint(i), Notes: []string{}}
		priced := orderLine{SKU: line.SKU, Notes: line.Notes, Price: 1}
		stored.Lines, edited.Lines = append(stored.Lines, line), append(edited.Lines, priced)
		if i%2 == 0 {
			shortened.Lines, both.Lines = append(shortened.Lines, line), append(both.Lines, priced)
		}
	}
	for _, want := range []*order{&edited, &shortened, {Lines: edited.Lines[1:]}} {
		text, _ := Marshal(want)
		record, err := Edit{State: text}.Apply(orders{}, &stored)
		if got, _ := (orders{}).StateOf(record); !reflect.DeepEqual(got, want) {
			t.Errorf("the state with %d lines was not stored; error %v", len(want.Lines), err)
		}
	}
	text, _ := Marshal(both)
	_, err := Edit{State: text}.Apply(orders{}, &stored)
	if !errors.Is(err, store.ErrBadArgument) || !strings.Contains(err.Error(), "state.Lines") {
		t.Errorf("got the error %v, want a refusal that names state.Lines", err)
	}
}

func TestAListThatIsSetToNullBecomesNil(t *testing.T) {
	record, err := Edit{State: []byte(`{"Lines":null}`)}.Apply(orders{}, &order{Lines: []orderLine{{Notes: []string{}}}})
	if got, _ := (orders{}).StateOf(record); err != nil || got.(*order).Lines != nil {
		t.Errorf("got %#v and error %v, want no list", got, err)
	}
}

func FuzzPatch(f *testing.F) {
	f.Add([]byte(`{"Owner":{"Name":"ann"}}`), []byte(`{"Owner":{},"Raw":{"y":null}}`))
	f.Fuzz(func(t *testing.T, base, state []byte) {
		current := newAccount()
		_, _ = Edit{base, state}.Apply(accounts{}, current)
		if !reflect.DeepEqual(current, newAccount()) {
			t.Errorf("the entity's own state has become %+v", current)
		}
	})
}
