package extension

// BeganKey is a context key of work that is repeated after an interruption, such as a step. Its value is an int64 in Unix
// microseconds, which no attempt of that work precedes. The work's keyed calls and messages count as sent at that time.
// A repeat is therefore a duplicate for as long as the store has its key, however long the interruption was.
type BeganKey struct{}

// BeganOf returns the value of [BeganKey], or 0.
func BeganOf(ctx Values) int64 {
	at, _ := ctx.Value(BeganKey{}).(int64)
	return at
}
