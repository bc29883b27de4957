//go:build full || acceptance

package e2e

import (
	"crypto/rand"
	"slices"
	"strings"
	"testing"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/troupetest"
)

// A label has its names in a unique index, and its tags in another.
type label struct {
	Names, Tags []string
	Note        string
}

type labels struct {
	*entity.Client[label]
	set           entity.Op[label, label, entity.None]
	replace       entity.Op[label, []string, entity.None]
	byName, byTag *entity.Index[label, string]
}

func keysOf(texts []string) (keys []entity.IndexKey) {
	for _, text := range texts {
		keys = append(keys, entity.IndexKey{text})
	}
	return keys
}

func withLabels(t *testing.T, typeName string, f func(*testing.T, *labels)) {
	onEveryStore(t, func(t *testing.T, db store.Store) {
		indexName := longText(100)
		join := func(n *troupe.Node) (l *labels, err error) {
			typ := entity.Stored[label](typeName)
			l = &labels{set: entity.Method(typ, "set", func(s *label, _ entity.Ctx, next label) (entity.None, error) {
				*s = next
				return entity.None{}, nil
			})}
			remove := entity.Method(typ, "remove", func(_ *label, c entity.Ctx, _ entity.None) (entity.None, error) {
				c.Delete()
				return entity.None{}, nil
			})
			// replace deletes an entity, and gives its name to the same or another.
			l.replace = entity.Transaction(typ, "replace", func(_ *label, c entity.Ctx, ids []string) (entity.None, error) {
				_, err := remove(c, typ.On(c), ids[0], entity.None{})
				if err != nil {
					return entity.None{}, err
				}
				return l.set(c, typ.On(c), ids[1], label{Names: []string{"name"}})
			})
			l.byName = entity.NewIndex(typ, indexName, func(s *label) ([]entity.IndexKey, string) { return keysOf(s.Names), s.Note }).Unique()
			l.byTag = entity.NewIndex(typ, "tag", func(s *label) ([]entity.IndexKey, string) { return keysOf(s.Tags), s.Note })
			l.Client, err = typ.Join(n, entity.Sharding{Shards: 8})
			return l, err
		}
		f(t, troupetest.New(t, 1, join, func(_ int, c *troupe.Config) { c.Store = db }).App(0))
	})
}

// longText cannot be compressed.
func longText(n int) string {
	var text strings.Builder
	for text.Len() < n {
		text.WriteString(rand.Text())
	}
	return text.String()[:n]
}

func (l *labels) put(t *testing.T, id string, to label) {
	t.Helper()
	_, err := l.set(t.Context(), l.Client, id, to)
	must(t, err)
}

// page starts a query for each entry.
func (l *labels) page(t *testing.T, x *entity.Index[label, string], q entity.IndexQuery) (ids []string) {
	for more := true; more && len(ids) < 1000; {
		more = false
		for e, err := range x.Find(t.Context(), l.Client, q) {
			must(t, err)
			ids, q.After, more = append(ids, e.ID), e.Cursor, true
			break
		}
	}
	return ids
}

func TestIndexPagesThroughTiesInByteOrder(t *testing.T) {
	withLabels(t, "label", func(t *testing.T, l *labels) {
		texts := []string{"XGeU", "XeLu", "a", "a b", "a-b", "a_z", "ab", "p-9/a", "p-:", "é"}
		for _, text := range texts {
			l.put(t, text, label{Names: []string{text, text + "\x00"}, Tags: []string{"tie"}})
		}
		for _, reverse := range []bool{false, true} {
			tied := l.page(t, l.byTag, entity.IndexQuery{From: "tie", Reverse: reverse})
			named := l.page(t, l.byName, entity.IndexQuery{Reverse: reverse})
			if !slices.Equal(tied, texts) || len(named) != 2*len(texts) || !slices.Equal(slices.Compact(named), texts) {
				t.Errorf("got %q and %q, want %q", tied, named, texts)
			}
			slices.Reverse(texts)
		}
	})
}

func TestIndexStoresItsLargestEntry(t *testing.T) {
	withLabels(t, longText(128), func(t *testing.T, l *labels) {
		for _, id := range []string{longText(511), longText(1500)} {
			key := []string{longText(509)}
			l.put(t, id, label{Names: key, Tags: key, Note: longText(2500)})
			for _, x := range []*entity.Index[label, string]{l.byName, l.byTag} {
				if got := l.page(t, x, entity.IndexQuery{Prefix: keysOf(key)[0]}); !slices.Equal(got, []string{id}) {
					t.Errorf("got %.20q for an ID of %d bytes", got, len(id))
				}
			}
		}
	})
}

func TestIndexKeyIsDeletedAndTakenInOneTransaction(t *testing.T) {
	withLabels(t, "label", func(t *testing.T, l *labels) {
		l.put(t, "a", label{Names: []string{"name"}, Tags: []string{"tag"}})
		for _, ids := range [][]string{{"a", "a"}, {"a", "b"}, {"b", "a"}} {
			_, err := l.replace(t.Context(), l.Client, "admin", ids)
			must(t, err)
			got := append(l.page(t, l.byName, entity.IndexQuery{}), l.page(t, l.byTag, entity.IndexQuery{})...)
			if !slices.Equal(got, ids[1:]) {
				t.Errorf("after %s has replaced %s: %q", ids[1], ids[0], got)
			}
		}
		l.put(t, "a", label{})
		l.put(t, "c", label{Names: []string{"name"}})
	})
}
