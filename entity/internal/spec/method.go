package spec

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity/internal/callerr"
	message "github.com/troupe-go/troupe/entity/internal/entity"
	"github.com/troupe-go/troupe/internal/basics/erased"
	"github.com/troupe-go/troupe/internal/entities/builds"
	"github.com/troupe-go/troupe/internal/entities/seal"
	"github.com/troupe-go/troupe/internal/entities/work"
	"github.com/troupe-go/troupe/wire"
)

// A Method is an operation or a view.
type Method struct {
	Type   *Type
	Name   string
	Number int // its position among the type's methods, in the order of their declaration

	View        bool // it only reads the state
	Creates     bool // it may run on an entity that does not exist; see Type.MustCreate
	Transaction bool // its nested calls commit together with it
	Optimistic  bool // it is a view that a transaction may read without a lock
	Personal    bool // it is a view that reads the caller, so callers cannot share its results

	Argument, Result erased.Type
	Args, Results    *erased.Codec

	// Run decodes an argument, calls the application's function and encodes its result.
	Run func(state any, c *Handle, arg []byte) ([]byte, error)
	// Err is the error of the declaration. If it is set, the method is not part of its type, and
	// each call returns it.
	Err error
}

// A Signature has the types of a method.
type Signature struct {
	Argument, Result erased.Type
	// NewArgumentCodec is usually Argument.NewCodec. For the result of a task, it calls
	// [NewResultCodec].
	NewArgumentCodec func(name string, c wire.Codec) (*erased.Codec, error)
}

// CompactAbove is the size in bytes above which a value is sent without its unset fields, so that
// adding a field to its type cannot take it over a limit.
const CompactAbove = 512

// Declare adds a method to the type, or else its error. The caller sets Run.
func (t *Type) Declare(name string, view, hasFunction bool, s Signature) *Method {
	m := &Method{Type: t, Name: name, Number: len(t.Methods), View: view, Argument: s.Argument, Result: s.Result}
	var argErr, resultErr error
	m.Args, argErr = s.NewArgumentCodec(name+"/argument", t.Settings.Codec)
	m.Results, resultErr = s.Result.NewCodec(name+"/result", t.Settings.Codec)
	invalid := errors.Join(argErr, resultErr)
	if t.Declares(name) || !hasFunction {
		invalid = fmt.Errorf("method %q is nil or declared twice", name)
	}
	if invalid != nil {
		t.fail(invalid)
		m.Err = callerr.WithOutcome(invalid, callerr.NotHandled)
	} else {
		t.Methods[name] = m
	}
	return m
}

// Alias gives the method further names.
func (m *Method) Alias(names ...string) {
	t := m.Type
	for _, name := range names {
		if name == "" || t.Declares(name) {
			t.fail(fmt.Errorf("alias %q of method %q is empty or declared twice", name, m.Name))
		} else {
			t.Aliases[name] = m.Name
		}
	}
}

// MarkCreating sets Creates. Only a durable entity knows whether it exists.
func (m *Method) MarkCreating() {
	if !m.Type.Durable {
		m.Type.fail(fmt.Errorf("method %q has Creates: %w", m.Name, callerr.ErrNotDurable))
		return
	}
	m.Creates, m.Type.MustCreate = true, true
}

// MarkTransaction sets Transaction.
func (m *Method) MarkTransaction() { m.Transaction, m.Type.HasTransactions = true, true }

// String makes a method the label of a message.
func (m *Method) String() string { return m.Name }

// IsFenced keeps a paused node from interrupting a transaction, whose only effects are writes to
// the store.
func (m *Method) IsFenced() bool { return m.Transaction }

// CompactResult takes what the encoding of a result has returned, and applies [CompactAbove].
func (m *Method) CompactResult(data []byte, err error) ([]byte, error) {
	if len(data) > CompactAbove {
		data = m.Results.Fields().Compact(data)
	}
	return data, err
}

// Identify returns equal bytes for equal arguments, even if the type's codec has a random nonce.
func (m *Method) Identify(arg []byte) ([]byte, error) {
	if IsBuiltInCodec(m.Type.Settings.Codec) {
		return arg, nil
	}
	return seal.Digest(m.Argument, m.Args, arg)
}

// CheckUnknown takes an argument that has fields which this build does not know. It returns a
// temporary error if the method must not ignore them, and otherwise the fields that an operator
// should know of. stored is when the call was stored, or zero.
func (m *Method) CheckUnknown(ctx context.Context, all work.Components, id string, arg []byte, stored time.Time) (ignored []string, _ error) {
	// A receiver may read only a part of a result, and the work that has produced it is done.
	if results, isResult := m.Args.Format.(*resultCodec); isResult {
		schema, value := results.valueOf(arg)
		return schema.WithoutRemoved(m.Args.Dropped(arg), value, m.Name, m.Type.Settings.RemovedFields()), nil
	}
	if m.Type.BuiltIn {
		return m.Args.Dropped(arg), nil
	}
	isOld, err := builds.GuardOf(all, m.Type.Name).CheckArgument(ctx, builds.Argument{Entity: id, Method: m.Name, Schema: m.Args.Fields(), Data: arg, Stored: stored})
	if isOld {
		ignored = m.Args.Dropped(arg)
	}
	return ignored, err
}

// A Bound is a method with an encoded argument: what an operation would send.
type Bound struct {
	handle  Handle
	Method  *Method         // nil if its declaration is invalid
	Message message.Message // has only the method's name and the argument
	Err     error           // of the declaration, or of the argument's encoding
}

// NewProbe returns an empty Bound, and its handle. An application's operation is a function, so the
// only way to learn what it would send is to call it. Given this handle in place of a client, it
// fills the Bound and sends nothing.
func NewProbe() *Handle {
	b := new(Bound)
	b.handle = Hide(b)
	return &b.handle
}

// Encoded returns the call in the form in which a request or a workflow stores it.
func (b *Bound) Encoded() (work.EncodedCall, error) {
	if b.Err != nil {
		return work.EncodedCall{}, b.Err
	}
	t := b.Method.Type
	if !t.Durable {
		return work.EncodedCall{}, fmt.Errorf("%w: %s", callerr.ErrNotDurable, t.Name)
	}
	m := t.Compact(b.Message)
	return work.EncodedCall{Type: t.Name, Method: m.Method, Arg: message.Argument(&m)}, nil
}
