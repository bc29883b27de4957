package entity

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/basics/timing"
	"github.com/troupe-go/troupe/internal/basics/wake"
	"github.com/troupe-go/troupe/internal/storage/paging"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/driver"
)

// A version is what decides the bytes of a type's calls in one release of a program. It is stored
// as JSON, under its hash.
type version struct {
	Arguments map[string]*structure.Schema // by method, if they have fields
	Aliases   map[string]string            `json:",omitempty"` // to their methods
}

// versions recognizes the retry of a call that another release made.
//
// A stored result has only a hash of its call's name and bytes. So each node stores its version,
// and a call whose hash differs is encoded again for each stored version.
type versions struct {
	node    persist.Node
	tenure  driver.Ownership // shared by all nodes, because an entry never changes
	current version
}

const versionsTimeout = 2 * time.Second

func newVersions(n persist.Node, typ string, current version) *versions {
	shard := driver.Shard{Cluster: n.Name(), Type: "troupe.versions", ID: typ}
	return &versions{n, driver.Ownership{Shard: shard, Epoch: driver.Epoch{Term: 1}}, current}
}

// publish stores the current version. If the store is unavailable, it continues in the background.
func (v *versions) publish() {
	if len(v.current.Arguments)+len(v.current.Aliases) == 0 {
		return
	}
	data, _ := json.Marshal(v.current) // it has only strings, bytes and structs
	if v.put(data) == nil {
		return
	}
	go func() {
		for delay := 100 * time.Millisecond; ; delay = timing.Double(delay, 5*time.Second) {
			if elapsed := wake.Pause(v.node.Done(), delay); !elapsed {
				return
			}
			if err := v.put(data); driver.Refused(err) {
				v.node.Log().Warn("the schema of the type's arguments cannot be stored", slog.String("type", v.tenure.Shard.ID), slog.Any("error", err))
				return
			} else if err == nil {
				return
			}
		}
	}()
}

func (v *versions) put(data []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), versionsTimeout)
	defer cancel()
	key := fmt.Sprintf("%x", sha256.Sum256(data))
	e, err := v.node.Store().Get(ctx, v.tenure.Shard, key)
	if err == nil && !e.Exists() {
		_, err = v.node.Store().Put(ctx, v.tenure, key, e.Revision, data)
	}
	return err
}

func (v *versions) load() ([]version, error) {
	ctx, cancel := context.WithTimeout(context.Background(), versionsTimeout)
	defer cancel()
	all := []version{v.current}
	for e, err := range paging.Entries(ctx, v.node.Store(), v.tenure.Shard) {
		if err != nil {
			return nil, err
		}
		if stored := (version{}); json.Unmarshal(e.Value, &stored) == nil {
			all = append(all, stored)
		}
	}
	return all, nil
}

// variants implements persist.Command.Variants. argument is the method's current schema, if any.
func (v *versions) variants(m Message, argument *structure.Schema, match func(name string, payload []byte) bool) error {
	all, err := v.load()
	if err != nil {
		return err
	}
	names := namesOf(m.Method, all)
	anyName := func(arg []byte) bool {
		return slices.ContainsFunc(names, func(name string) bool { return match(name, arg) })
	}
	var schemas []*structure.Schema
	if argument != nil {
		schemas = append(schemas, argument)
	}
	for _, one := range all[1:] {
		for _, name := range names {
			if s := one.Arguments[name]; s != nil && !slices.ContainsFunc(schemas, s.Equal) {
				schemas = append(schemas, s)
			}
		}
	}
	if anyName(m.Arg) || len(schemas) == 0 {
		return nil
	}
	for arg := range structure.Variants(m.Arg, schemas) {
		if anyName(arg) {
			break
		}
	}
	return nil
}

// namesOf returns a method's name and those that any version declares as the same method.
func namesOf(method string, all []version) []string {
	names := []string{method}
	for _, v := range all {
		same := method
		if target, isAlias := v.Aliases[method]; isAlias {
			same, names = target, append(names, target)
		}
		for _, alias := range sorting.Keys(v.Aliases) {
			if v.Aliases[alias] == same {
				names = append(names, alias)
			}
		}
	}
	sorting.Ascending(names)
	return slices.Compact(names)
}
