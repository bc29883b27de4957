package entity

// NeedsCaller adapts a function that takes its caller, for [Method] or [Transaction]. Without a
// caller of type U, f is not called and the error is [ErrNoCaller], which the gateway answers with
// 401. For a view, use [CallerView].
func NeedsCaller[S any, U Identity, A, R any](f func(*S, Ctx, U, A) (R, error)) func(*S, Ctx, A) (R, error) {
	if f == nil {
		return nil // Join reports the method without a function
	}
	return func(s *S, c Ctx, arg A) (r R, _ error) {
		if caller, ok := Caller[U](c); ok {
			return f(s, c, caller, arg)
		}
		return r, ErrNoCaller
	}
}
