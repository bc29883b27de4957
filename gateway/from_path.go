package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
)

// FromPath makes a wildcard a part of the argument instead of the ID. Its value fills the argument's field with
// that JSON name, or the whole argument if that is a string, a number or a boolean. It is checked like any other
// value. A body or a query may repeat it, but gets 400 if it has another. Give the option once for each wildcard.
//
//	gateway.Put(api, "/carts/{id}/items/{item}", carts, Adjust, gateway.FromPath("item"))
func FromPath(wildcard string) Option {
	return func(r *route) { r.fromPath = append(r.fromPath, wildcard) }
}

// checkFromPath refuses a wildcard that has no place in the argument.
func (r *route) checkFromPath() {
	for i, name := range r.fromPath {
		f := r.pathField(name)
		switch {
		case !slices.Contains(r.path.wildcards, name):
			r.refuse("FromPath needs a wildcard {" + name + "}")
		case slices.Contains(r.fromPath[:i], name):
			r.refuse("FromPath has {" + name + "} twice")
		case r.lists:
			r.refuse("a List takes no FromPath, because its wildcards are the prefix of the keys")
		case f == nil || !isScalar(f.schema):
			r.refuse(fmt.Sprintf("FromPath needs a string, a number or a boolean with the JSON name %q in %v", name, r.takes))
		case r.isAllFromPath() && i > 0:
			r.refuse(fmt.Sprintf("the argument %v has room for only one FromPath", r.takes))
		}
	}
}

// isAllFromPath reports whether a wildcard is the whole argument.
func (r *route) isAllFromPath() bool { return len(r.fromPath) > 0 && r.argument.form != structForm }

// pathField returns the field that a wildcard of FromPath fills, or nil. The whole argument counts as a field.
func (r *route) pathField(wildcard string) *field {
	if r.isAllFromPath() {
		return &field{name: wildcard, schema: r.argument}
	}
	return r.argument.byName[wildcard]
}

// sentFields returns the fields of the argument that are not in the path.
func (r *route) sentFields() []*field {
	return slices.DeleteFunc(slices.Clone(r.argument.fields), func(f *field) bool { return slices.Contains(r.fromPath, f.name) })
}

// decodeArgument is decode for the JSON of a body or a query, to which it adds the values of [FromPath].
func (x *exchange) decodeArgument(data []byte, arg any) (err error) {
	r := x.route
	for _, name := range r.fromPath {
		value := scalarJSON(x.r.PathValue(name), r.pathField(name).schema)
		data = bytes.TrimRight(bytes.TrimPrefix(data, byteOrderMark), jsonSpace)
		if r.isAllFromPath() {
			data, err = replaceByValue(data, name, value)
		} else {
			data, err = addMember(data, name, value)
		}
		if err != nil {
			return err
		}
	}
	return decode(data, r.argument, arg)
}

const jsonSpace = " \t\r\n"

// replaceByValue returns the value of a wildcard, unless the body has another. Clients send {} for no body.
func replaceByValue(body []byte, name string, value json.RawMessage) ([]byte, error) {
	isEmpty := len(body) == 0 || isSameJSON(body, []byte("{}"))
	if !isEmpty && !isSameJSON(body, value) {
		return nil, invalid("the body differs from {%s} in the path; send none", name)
	}
	return value, nil
}

// addMember adds the value of a wildcard at the end of an object, so that errors have the offsets that the client has sent.
// It leaves anything but an object for decode to refuse.
func addMember(data []byte, name string, value json.RawMessage) ([]byte, error) {
	if len(data) == 0 {
		data = []byte("{}")
	}
	var members map[string]json.RawMessage
	if isObject := json.Unmarshal(data, &members) == nil && members != nil; !isObject {
		return data, nil
	}
	sent, isRepeated := members[name]
	if isRepeated && !isSameJSON(sent, value) {
		return nil, invalid("%q differs from {%[1]s} in the path; leave it out", name)
	}
	if isRepeated {
		return data, nil
	}
	data = data[:len(data)-len("}")]
	if len(members) > 0 {
		data = append(data, ',')
	}
	return fmt.Appendf(data, `"%s":%s}`, name, value), nil // the name of a wildcard needs no escapes
}

func isSameJSON(sent, valid []byte) bool {
	return json.Valid(sent) && canonical(parse(sent)) == canonical(parse(valid))
}
