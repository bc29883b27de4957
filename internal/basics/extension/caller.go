package extension

// CallerKey is the context key of the encoded caller. Its value is a *[]byte, which is empty without one.
// The pointer only saves an allocation: nobody writes through it.
type CallerKey struct{}

// Values is the part of a context.Context that a workflow's Ctx has too.
type Values = interface{ Value(key any) any }

// CallerOf returns the encoded caller of a context, or nil.
func CallerOf(ctx Values) []byte {
	if caller, ok := ctx.Value(CallerKey{}).(*[]byte); ok {
		return *caller
	}
	return nil
}

// IdempotencyKey is the context key of entity.WithKey. Its value is a string.
type IdempotencyKey struct{}

// HTTPKey is the context key that marks the calls of a gateway. Its value is true.
type HTTPKey struct{}

// Unquote returns the content of an idempotency key that is an RFC 9651 string, and otherwise the key.
func Unquote(key string) string {
	if len(key) < 2 || key[0] != '"' || key[len(key)-1] != '"' {
		return key
	}
	var content []byte
	for i, last := 1, len(key)-1; i < last; i++ {
		switch c := key[i]; {
		case c == '\\' && i+1 < last && (key[i+1] == '"' || key[i+1] == '\\'):
			i++
		case c == '\\' || c == '"':
			return key
		}
		content = append(content, key[i])
	}
	return string(content)
}
