//go:build full || acceptance

package swarm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/entity/entitytest"
	"github.com/troupe-go/troupe/wire"
)

// These are the versions of an item's state. The first field is its stock. The second is a limit of 0, where nil would
// mean no limit. The simulation does not know which changes are safe: it deploys those that CheckSchema accepts.
type (
	plainItem struct {
		OnHand int32
		Limit  int `json:",omitempty"`
	}
	taggedItem struct {
		OnHand int32 `json:"on_hand"`
		Limit  int   `json:",omitempty"`
	}
	renamedItem struct {
		Count int32
		Limit int `json:",omitempty"`
	}
	pointerItem struct {
		OnHand int32
		Limit  *int `json:",omitempty"`
	}
	widerItem struct {
		OnHand int64
		Limit  int `json:",omitempty"`
	}
)

type itemSchema struct{ state, codec string }

// A Level is what every version reports of an item.
type Level struct {
	Stock     int
	Unlimited bool
}

type itemsAPI struct {
	itemType  entitytest.Declared
	joinItems func(*shop) error
	addItems  func(ctx context.Context, id string, n int) (Level, error)
}

func (s *shop) declareItems(schema itemSchema) itemsAPI {
	states := map[string]func(wire.Codec) itemsAPI{
		"plain": itemsOf[plainItem], "tagged": itemsOf[taggedItem], "renamed": itemsOf[renamedItem], "pointer": itemsOf[pointerItem], "wider": itemsOf[widerItem],
	}
	codecs := map[string]wire.Codec{"cbor": wire.CBOR, "json": wire.JSON, "keyring": s.keyring}
	return states[schema.state](codecs[schema.codec])
}

func itemsOf[S any](codec wire.Codec) itemsAPI {
	t := entity.Stored[S]("item", entity.Codec(codec))
	add := entity.Method(t, "add", func(s *S, _ entity.Ctx, n int) (Level, error) {
		stock, limit := reflect.ValueOf(s).Elem().Field(0), reflect.ValueOf(s).Elem().Field(1)
		isPointer := limit.Kind() == reflect.Pointer
		if isNew := stock.IsZero(); isNew && isPointer {
			limit.Set(reflect.ValueOf(new(int)))
		}
		stock.SetInt(stock.Int() + int64(n))
		return Level{int(stock.Int()), isPointer && limit.IsNil()}, nil
	})
	var client *entity.Client[S]
	return itemsAPI{
		itemType:  t,
		joinItems: func(s *shop) (err error) { client, err = t.Join(s.node, s.sharding); return err },
		addItems:  func(ctx context.Context, id string, n int) (Level, error) { return add(ctx, client, id, n) },
	}
}

func (s *shop) joinStock() error {
	s.itemsAPI = s.declareItems(s.code.item)
	return s.joinItems(s)
}

// A schemaVerdict takes the findings of CheckSchema.
type schemaVerdict struct {
	testing.TB
	refused bool
}

func (v *schemaVerdict) Errorf(string, ...any) { v.refused = true }
func (*schemaVerdict) Logf(string, ...any)     {}

func (l *lifetime) schemaAccepts(old, next itemSchema) bool {
	s, path := l.cluster.App(0).shop, filepath.Join(l.dir, "item.json")
	declared, declareErr := s.declareItems(old).itemType.Declaration()
	recorded, err := json.Marshal(declared.Summary())
	if err := errors.Join(declareErr, err, os.WriteFile(path, recorded, 0o600)); err != nil {
		l.failf("schema: %v", err)
	}
	verdict := &schemaVerdict{TB: l.t}
	entitytest.CheckSchema(verdict, path, s.declareItems(next).itemType)
	return !verdict.refused
}

func itemID(i int) string { return fmt.Sprint("item-", i) }

// expectStock records an attempt to add one to an item's stock.
func (l *lifetime) expectStock(i int, succeeded, unknown bool) {
	l.locked(func() {
		if succeeded {
			l.stock[i].least++
		}
		if succeeded || unknown {
			l.stock[i].most++
		}
	})
}

func (l *lifetime) addStock(random *rand.Rand) {
	i := random.IntN(len(l.stock))
	outcome := l.request(random, itemID(i), "add", pick(random, "", fmt.Sprint(random.Uint64())), func(ctx context.Context, s *shop) error {
		_, err := s.addItems(ctx, itemID(i), 1)
		return err
	})
	l.expectStock(i, outcome == entity.Succeeded, outcome == entity.Unknown)
}

// correctStock has an operator add one by editing the state, while callers and colleagues change it too.
func (l *lifetime) correctStock(random *rand.Rand) {
	var doc struct {
		Seq   int64          `json:"seq"`
		State map[string]int `json:"state"`
	}
	i, s := random.IntN(len(l.stock)), l.member(random)
	target := "/entity/state?type=item&id=" + itemID(i)
	s.operate(itemID(i), http.MethodGet, target, "", &doc)
	if doc.State == nil {
		return
	}
	for field := range doc.State {
		if field != "Limit" {
			doc.State[field]++
		}
	}
	edited, _ := json.Marshal(doc)
	time.Sleep(pick(random, 0, time.Second))
	status := s.operate(itemID(i), http.MethodPut, target, string(edited), nil)
	l.expectStock(i, status == http.StatusOK, status == http.StatusGatewayTimeout)
}

func (l *lifetime) checkStock(s *shop) {
	for i, want := range l.stock {
		l.mustAnswer(itemID(i), func(ctx context.Context) error {
			got, err := s.addItems(ctx, itemID(i), 0)
			if err == nil && (got.Stock < want.least || got.Stock > want.most || got.Unlimited) {
				l.failf("stock: %s has %+v, want %+v and a limit", itemID(i), got, want)
			}
			return err
		})
	}
}
