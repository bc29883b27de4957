// Package repeats recognizes the repeat of a call with an idempotency key, although its bytes
// differ from those of the first call.
//
// The result of a keyed call is stored with a fingerprint, which is a hash of the method's name and
// argument. A later call with that key and another fingerprint is refused. But an honest retry can
// have other bytes for two reasons:
//
//   - Another release of the program has sent it, in which the method has another name, or the
//     argument has other fields. So each node stores its version, and a call whose fingerprint
//     differs is encoded again for each stored version.
//   - The type's codec encrypts with a random nonce. The fingerprint then covers a digest of the
//     decoded value.
//
// The package has no lock. A [Recognizer] is immutable.
package repeats

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"time"

	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/entity/internal/spec"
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

// versionOf returns the version that this build declares.
func versionOf(t *spec.Type) version {
	v := version{Arguments: map[string]*structure.Schema{}, Aliases: t.Aliases}
	for name, m := range t.Methods {
		if fields := m.Args.Fields(); fields.HasFields() {
			v.Arguments[name] = fields
		}
	}
	return v
}

// versions has the stored versions of one type.
type versions struct {
	node    persist.Node
	tenure  driver.Ownership // shared by all nodes, because an entry never changes
	current version
}

// versionsTimeout limits each use of the store.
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

// put stores a version under its hash, unless it is there already.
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

// load returns the current version, and then all stored ones that it can read.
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

// variants calls match with each name and each argument that a release could have sent for m, until
// that returns true. argument is the method's current schema, or nil.
func (v *versions) variants(m message.Message, argument *structure.Schema, match func(name string, payload []byte) bool) error {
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
