package crdt

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/syncmap"
	"github.com/troupe-go/troupe/internal/cluster/lattice"
	"github.com/troupe-go/troupe/wire"
)

// A Binding converts between T and the form in which it is replicated. It is for package replica;
// applications do not need it.
type Binding[T any] struct {
	Type   lattice.Type
	Wrap   func(lattice.State) T
	Unwrap func(T) (lattice.Value, error)
}

// Bind returns the Binding of T, or an error if T cannot be encoded.
func Bind[T Value[T]]() (Binding[T], error) { return bind[T]() }

// derived caches what depends only on a Go type.
var derived syncmap.Map

func memoize[R any](derive func() (R, error)) (R, error) {
	r, ok := derived.Load((*R)(nil))
	if !ok {
		fresh, err := derive()
		if err != nil {
			return fresh, err
		}
		r, _ = derived.LoadOrStore((*R)(nil), fresh)
	}
	return r.(R), nil
}

func bind[T any]() (Binding[T], error) {
	return memoize(func() (Binding[T], error) {
		b, ok := any(new(T)).(builtin[T])
		if !ok {
			return bindCustom[T]()
		}
		t, err := b.describe()
		return Binding[T]{
			Type:   t,
			Wrap:   func(s lattice.State) T { return wrap[T](lattice.Value{State: s}) },
			Unwrap: func(v T) (lattice.Value, error) { return unwrap(v), nil },
		}, err
	})
}

func bindCustom[T any]() (Binding[T], error) {
	var zero T
	t := reflect.TypeFor[T]()
	if t.Kind() == reflect.Pointer || t.Kind() == reflect.Interface {
		return Binding[T]{}, fmt.Errorf("crdt: %v is a pointer or an interface; declare Merge on a value type", t)
	}
	if _, err := codec[T](); err != nil {
		return Binding[T]{}, err
	}
	read := func(data string) T { return must(decode[T](data)) }
	f := &lattice.Funcs{
		Zero:  func() string { return encode(zero) },
		Check: func(data string) error { _, err := decode[T](data); return err },
		Merge: func(a, b string) string { return encode(any(read(a)).(Value[T]).Merge(read(b))) },
	}
	if canHoldStates(t) {
		f.Rewrite = func(data string, change func(lattice.State) lattice.State) string {
			v := read(data)
			rewriter{change: change}.rewrite(reflect.ValueOf(&v).Elem())
			return encode(v)
		}
	}
	if _, ok := any(zero).(Pruner[T]); ok {
		pruner := func(data string) Pruner[T] { return any(read(data)).(Pruner[T]) }
		f.Nodes = func(data string) []Node { return pruner(data).Nodes() }
		f.Forget = func(data string, n Node) string { return encode(pruner(data).Forget(n)) }
		f.Prune = func(data string, n Node, w *lattice.Writer) string {
			return encode(pruner(data).Prune(n, (*Writer)(w)))
		}
	}
	return Binding[T]{
		Type: lattice.Type{Name: declaredName(t), Shape: "x", Funcs: f},
		Wrap: func(s lattice.State) T { return read(s.(lattice.Custom).Data) },
		Unwrap: func(v T) (lattice.Value, error) {
			data, err := tryEncode(v)
			if err == nil {
				err = f.Check(data)
			}
			return lattice.Value{State: lattice.Custom{Data: data, Funcs: f}}, err
		},
	}, nil
}

// describe returns the type with the given names of type arguments.
func describe(name, shape string, arguments ...func() (string, error)) (_ lattice.Type, err error) {
	names := make([]string, len(arguments))
	for i, argument := range arguments {
		if names[i], err = argument(); err != nil {
			return lattice.Type{}, err
		}
	}
	if len(names) > 0 {
		name += "[" + strings.Join(names, ",") + "]"
	}
	return lattice.Type{Name: name, Shape: shape}, nil
}

func elementName[E any]() (string, error) {
	_, err := codec[E]()
	return typeName(reflect.TypeFor[E]()), err
}

// typeName omits packages and the names of scalar types, which do not affect the encoding.
func typeName(t reflect.Type) string {
	switch k := t.Kind(); {
	case k <= reflect.Complex128 || k == reflect.String:
		return k.String()
	case t.Name() != "":
		return declaredName(t)
	case k == reflect.Pointer:
		return typeName(t.Elem())
	case k == reflect.Slice || k == reflect.Array:
		return "[]" + typeName(t.Elem())
	case k == reflect.Map:
		return "map[" + typeName(t.Key()) + "]" + typeName(t.Elem())
	}
	return t.Kind().String()
}

func declaredName(t reflect.Type) string {
	if named, ok := reflect.TypeAssert[interface{ TypeName() string }](reflect.New(t)); ok {
		return named.TypeName()
	}
	// The arguments of a generic type are qualified by their import paths.
	name := t.Name()
	for dot := strings.LastIndexByte(name, '.'); dot >= 0; dot = strings.LastIndexByte(name, '.') {
		name = name[:strings.LastIndexAny(name[:dot], "[]*, ")+1] + name[dot+1:]
	}
	return name
}

func codec[E any]() (*wire.Value[E], error) {
	return memoize(func() (*wire.Value[E], error) { return wire.NewValue[E]("crdt", nil) })
}

func encode[E any](e E) string { return must(tryEncode(e)) }

// tryEncode leaves strings as they are, so that they sort naturally.
func tryEncode[E any](e E) (string, error) {
	if reflect.TypeFor[E]().Kind() == reflect.String {
		return reflect.ValueOf(e).String(), nil
	}
	c, err := codec[E]()
	if err != nil {
		return "", err
	}
	b, err := c.Append(nil, &e)
	return string(b), err
}

func decode[E any](data string) (e E, err error) {
	if reflect.TypeFor[E]().Kind() == reflect.String {
		reflect.ValueOf(&e).Elem().SetString(data)
		return e, nil
	}
	c, err := codec[E]()
	if err == nil {
		e, _, err = c.Decode([]byte(data))
	}
	return e, err
}
