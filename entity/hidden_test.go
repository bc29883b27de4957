//go:build full || acceptance

package entity_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/wire"
)

type login struct {
	Name string
	Hash string `json:"-"`
}

// A wrappingCodec stands for a codec that encrypts the output of another.
type wrappingCodec struct{ wire.Codec }

func (wrappingCodec) Name() string { return "wrapping" }

func joinInSandbox(t *testing.T, declaration entity.Joinable) error {
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	_, err := entity.Join(t.Context(), sandbox, entity.Sharding{}, declaration)
	return err
}

func withMethod[A, R any](typ *entity.Type[int]) *entity.Type[int] {
	entity.Method(typ, "method", func(*int, entity.Ctx, A) (r R, _ error) { return r, nil })
	return typ
}

func TestJoinRefusesAFieldThatOnlyAJSONTagLeavesOut(t *testing.T) {
	type embedding struct{ login }
	task := entity.NewTask[login, int]("task").Using(func(context.Context, login) (int, error) { return 0, nil })
	for name, declaration := range map[string]entity.Joinable{
		"state":            entity.Stored[login]("t"),
		"deep in a state":  entity.Stored[map[string][]*embedding]("t"),
		"encrypted state":  entity.Stored[login]("t", entity.Codec(wrappingCodec{wire.CBOR})),
		"state that moves": entity.InMemory[login]("t", entity.KeepOnMove()),
		"event":            entity.EventSourced("t", func(*int, any) {}, entity.Event[login]("e")),
		"argument":         withMethod[login, int](entity.InMemory[int]("t")),
		"result":           withMethod[int, login](entity.Stored[int]("t")),
		"task":             task,
	} {
		bubble(t, name, func(t *testing.T) { contains(t, joinInSandbox(t, declaration), "login.Hash", `cbor:"-"`) })
	}
}

func TestJoinAcceptsAJSONTagThatSurprisesNobody(t *testing.T) {
	for name, declaration := range map[string]entity.Joinable{
		"state that is never encoded": entity.InMemory[login]("t"),
		"JSON":                        entity.Stored[login]("t", entity.Codec(wire.JSON)),
		"encrypted JSON":              entity.Stored[login]("t", entity.Codec(wrappingCodec{wire.JSON})),
	} {
		bubble(t, name, func(t *testing.T) { equal(t, joinInSandbox(t, declaration), nil) })
	}
}

func TestACBORTagDecidesWhetherAFieldIsStored(t *testing.T) {
	type user struct {
		Salt  string `json:"-" cbor:"Salt"`
		Cache string `json:"-" cbor:"-"`
	}
	onSite(t, "", func(t *testing.T, s *site) {
		edit(s, func(x *[]user) { *x = []user{{"s", "c"}} })
		equal(t, fmt.Sprint(edit(s, func(*[]user) {})), fmt.Sprint([]user{{Salt: "s"}}))
		equal(t, strings.Contains(s.logged(), "user."), false)
	})
}
