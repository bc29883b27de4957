package structure

// A Content says what an encoded value has under a field's key. A greater one says more.
type Content int

// The kinds of content.
const (
	NoKey Content = iota + 1
	ZeroValue
	Data
)

// Contents returns, by key, the greatest content of each declared field in the structs that data has.
// It is empty if this package cannot read the codec's data.
func (s *Schema) Contents(data []byte) map[string]Content {
	contents := map[string]Content{}
	s.rewrite(s.Root, data, func(t *Type, fields []item) []item {
		for i, f := range t.Fields {
			content := Data
			if it := itemOf(fields, &t.Fields[i]); it == nil {
				content = NoKey
			} else if it.unset() || s.Codec.blank(it.value, 0) {
				content = ZeroValue
			}
			contents[f.Key] = max(contents[f.Key], content)
		}
		return fields
	})
	return contents
}
