package spec

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"

	"github.com/troupe-go/troupe/deliver"
	"github.com/troupe-go/troupe/entity/internal/callers"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/structure"
	"github.com/troupe-go/troupe/internal/entities/engine"
	"github.com/troupe-go/troupe/internal/entities/index"
	"github.com/troupe-go/troupe/persist"
)

// A Type is an entity type. Each function that takes a state gets a pointer to it, and a handle of
// the running call.
type Type struct {
	Name     string
	State    erased.Type
	Settings Settings
	Durable  bool // its state is stored
	BuiltIn  bool // Troupe implements its tasks, workflows, streams or limits with it

	Methods map[string]*Method // by name; only the valid ones
	Aliases map[string]string  // the name of the method for each alias
	Pushes  []*Push
	Indexes []*index.Definition

	Apply    func(state, event any)                                 // nil unless the type is event-sourced
	Activate func(state any, c *Handle) (cleanup func(), err error) // nil without OnActivate
	Present  func(state any, c *Handle, callers [][]byte) error     // nil without OnPresence
	Admit    func(state any, c *Handle) error                       // nil without OnConnect

	// MustCreate is set once a method has Creates. Only such methods may then run on an entity that
	// does not exist.
	MustCreate bool
	// HasTransactions is set once a method is a transaction. It saves other types a lookup in each
	// call.
	HasTransactions bool

	Err error // all errors of the declaration so far
}

var builtInName = regexp.MustCompile(`^(task|workflow|stream|limit)\.`)

// NewType returns a type without methods.
func NewType(name string, state erased.Type, durable bool, s Settings) *Type {
	return &Type{
		Name: name, State: state, Settings: s, Durable: durable, BuiltIn: builtInName.MatchString(name),
		Methods: map[string]*Method{}, Aliases: map[string]string{},
	}
}

// fail adds an error, which may be nil, to those that Join reports.
func (t *Type) fail(err error) { t.Err = errors.Join(t.Err, err) }

// OnActivate sets Activate. hasFunction is false if the application has passed nil, which the
// closure f does not show.
func (t *Type) OnActivate(hasFunction bool, f func(any, *Handle) (func(), error)) {
	if !hasFunction || t.Activate != nil {
		t.fail(errors.New("the function of OnActivate is nil or declared twice"))
	}
	t.Activate = f
}

// OnPresence sets Present, whose callers have the given type.
func (t *Type) OnPresence(caller erased.Type, hasFunction bool, f func(any, *Handle, [][]byte) error) {
	_, err := callers.CodecOf(caller)
	if !hasFunction || t.Present != nil {
		err = errors.New("the function of OnPresence is nil or declared twice")
	}
	t.Present = f
	t.fail(err)
}

// OnConnect sets Admit, whose caller has the given type.
func (t *Type) OnConnect(caller erased.Type, hasFunction bool, f func(any, *Handle) error) {
	_, err := callers.CodecOf(caller)
	if !hasFunction || t.Admit != nil {
		err = errors.New("the function of OnConnect is nil or declared twice")
	}
	t.Admit = f
	t.fail(err)
}

// Method finds a method by its name or an alias. It returns nil if there is none.
func (t *Type) Method(name string) *Method {
	if m := t.Methods[name]; m != nil {
		return m
	}
	return t.Methods[t.Aliases[name]]
}

// Declares reports whether a name is that of a method or an alias.
func (t *Type) Declares(name string) bool { return t.Method(name) != nil }

// IsView reports whether a name is that of a view.
func (t *Type) IsView(name string) bool {
	m := t.Method(name)
	return m != nil && m.View
}

// IsOptimistic reports whether a transaction may read the named view without a lock.
func (t *Type) IsOptimistic(name string) bool {
	m := t.Method(name)
	return m != nil && m.Optimistic
}

// IsTransaction reports whether a message runs a transaction, also as a request or with a task's
// result.
func (t *Type) IsTransaction(name string) bool {
	if !t.HasTransactions {
		return false
	}
	_, bare := message.SplitMethod(name)
	m := cmp.Or(t.Method(name), t.Method(bare))
	return m != nil && m.Transaction
}

// IsLive reports whether each entity needs the larger behavior that handles connections, activation
// and moves.
func (t *Type) IsLive() bool {
	return len(t.Pushes) > 0 || t.Present != nil || t.Admit != nil || t.Activate != nil || t.Settings.KeepOnMove
}

// HasMarkers reports whether an entity stores a marker while its presence list is not empty. By it,
// a later owner finds the entities whose connections have all ended in a crash.
func (t *Type) HasMarkers() bool { return t.Durable && t.Present != nil }

// BatchesJoins reports whether new connections may share a run of the presence function. That is
// also so without such a function, because nothing can then observe a batch.
func (t *Type) BatchesJoins() bool {
	return t.Settings.BatchJoins || t.Admit != nil && t.Present == nil
}

// HasUniqueIndex reports whether the store may refuse a commit because a key is taken.
func (t *Type) HasUniqueIndex() bool {
	return slices.ContainsFunc(t.Indexes, func(d *index.Definition) bool { return d.Unique })
}

// Compact removes the unset fields from the argument of a declared method, so that adding a field
// to its type cannot take it over a limit. A call with an idempotency key keeps them wherever they
// fit, because stored fingerprints cover its bytes.
func (t *Type) Compact(m message.Message) message.Message {
	m.Arg = t.Method(message.WithoutAdmission(m.Method)).Args.Fields().Compact(m.Arg)
	return m
}

// Model describes the type's stored data to the engine.
func (t *Type) Model() engine.Model {
	m, o := engine.Model{Name: t.Name, State: t.State, Apply: t.Apply}, t.Settings.Options
	m.Unreadable = func(r engine.BadRecord) error { return (*persist.RecoveryError)(&r) }
	m.Removed = t.Settings.RemovedFields()
	m.Options = engine.Options{
		StateName: o.StateName, Codec: o.Codec, SnapshotEvery: o.SnapshotEvery, KeepEvents: o.KeepEvents,
		KeyTTL: o.KeyTTL, Changes: o.Changes, Purge: o.Purge,
	}
	for _, f := range o.Formats {
		m.Formats = append(m.Formats, engine.Format(f))
	}
	return m
}

// Delivery describes the type's stored messages to the inbox.
func (t *Type) Delivery() deliver.Type[message.Message] {
	return deliver.Type[message.Message]{Name: t.Name, Protocol: message.Protocol, Backlog: t.Settings.Backlog, Attempts: t.Settings.Attempts, RetryFor: t.Settings.Retry.RetryFor}
}

// Schema describes the type's stored formats and its operations as text, and returns the errors of
// the declaration.
func (t *Type) Schema() (text string, err error) {
	if t.Durable || t.Settings.KeepOnMove {
		text, err = t.Model().Schema()
	}
	for _, name := range sorting.Keys(t.Methods) {
		text += t.Methods[name].Args.Schema() + t.Methods[name].Results.Schema()
	}
	for _, p := range t.Pushes {
		text += p.Codec.Schema()
	}
	for _, x := range t.Indexes {
		text += x.Codec.Schema()
	}
	return "entity " + t.Name + "\n" + text, errors.Join(t.Err, err)
}

// Declaration describes the same as [Type.Schema], in the form in which builds are compared.
func (t *Type) Declaration() (d structure.Declaration, err error) {
	if t.Durable || t.Settings.KeepOnMove {
		d, err = t.Model().Declaration()
	}
	if !t.Durable {
		d.Name, d.Storage = t.Name, structure.InMemory
	}
	d.Methods, d.Pushes = t.Signatures(), map[string]*structure.Schema{}
	for _, p := range t.Pushes {
		d.Pushes[p.Name] = p.Codec.Fields()
	}
	d.Indexes = map[string]*structure.Schema{}
	for _, x := range t.Indexes {
		d.Indexes[x.Name] = x.Codec.Fields()
	}
	return d, errors.Join(t.Err, err)
}

// Signatures returns the schemas of each method, under its name and under each alias.
func (t *Type) Signatures() map[string]structure.Method {
	all := map[string]structure.Method{}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(t.Methods)), maps.Keys(t.Aliases)) {
		m := t.Method(name)
		all[name] = structure.Method{Argument: m.Args.Fields(), Result: m.Results.Fields()}
	}
	return all
}
