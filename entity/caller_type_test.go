//go:build full || acceptance

package entity_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/entity"
)

type tenantUser[T any] struct {
	Tenant, Name string
	Rights       T
}

func (u tenantUser[T]) CallerName() string { return entity.JoinID(u.Tenant, u.Name) }

type fieldless struct{}

func (fieldless) CallerName() string { return "system" }

func TestTheZeroValueIsNoCaller(t *testing.T) {
	type user = tenantUser[int]
	for name, ctx := range map[string]context.Context{
		"value": asCaller(t, user{}), "pointer": asCaller(t, &user{}), "nil": asCaller(t, (*user)(nil)),
	} {
		if got, ok := entity.Caller[user](ctx); ok {
			t.Errorf("%s: got the caller %v", name, got)
		}
	}
	if _, ok := entity.Caller[user](asCaller(t, user{Name: "ann"})); !ok {
		t.Error("a caller without a tenant is lost")
	}
	if _, err := entity.WithCaller(t.Context(), fieldless{}); err == nil {
		t.Error("a type that has only its zero value is accepted")
	}
}

func TestACallerTypeMustNotDropFields(t *testing.T) {
	type limits struct {
		Plan     string
		ReadOnly bool `json:"-"`
	}
	_, direct := entity.WithCaller(t.Context(), tenantUser[limits]{Name: "ann"})
	_, nested := entity.WithCaller(t.Context(), &tenantUser[map[string][]*limits]{})
	for _, err := range []error{direct, nested} {
		if err == nil || !strings.Contains(err.Error(), "limits.ReadOnly") {
			t.Errorf("got %v, want an error that names the field", err)
		}
	}
	type confirmed struct {
		Plan  string
		Token string `json:"-" cbor:"-"`
	}
	asCaller(t, tenantUser[confirmed]{Name: "ann"})
}

// A sensor is another kind of caller, whose field Name has another type than that of a tenantUser.
type sensor struct{ Name int }

func (r sensor) CallerName() string { return strings.Repeat("r", r.Name) }

func TestACallerOfAnotherTypeIsLogged(t *testing.T) {
	var text strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&text, nil)))
	ctx := asCaller(t, sensor{Name: 2})
	for range 3 {
		if _, ok := entity.Caller[tenantUser[[]string]](ctx); ok {
			t.Error("got a caller")
		}
	}
	if got := text.String(); strings.Count(got, "a caller cannot be decoded") != 1 || !strings.Contains(got, "tenantUser[[]string]") {
		t.Errorf("want one warning that names the type, got %s", got)
	}
}

// An employee always has a department, so its name does not expect nil.
type employee struct {
	Tenant     string
	Department *struct{ ID string }
	Rights     []string
}

func (e employee) CallerName() string { return entity.JoinID(e.Tenant, e.Department.ID) }

func TestACallerOfAnotherTypeIsNoneEvenIfItsRemainsHaveNoName(t *testing.T) {
	ctx := asCaller(t, tenantUser[int]{Tenant: "acme", Name: "ann", Rights: 1})
	if got, ok := entity.Caller[employee](ctx); ok {
		t.Errorf("got the caller %v", got)
	}
}

// A sessionUser has its name in a nested struct, after a field whose type changes.
type sessionUser[T any] struct {
	Account struct {
		Age T
		ID  string `json:"identifier"`
	}
	Expires time.Time
}

func (u sessionUser[T]) CallerName() string { return u.Account.ID }

// A widerUser has fields that a sessionUser lacks.
type widerUser struct {
	sessionUser[string]
	B, Trailing int
}

func TestAChangedCallerIsRecognizedWhereverItsNameIs(t *testing.T) {
	var older sessionUser[string]
	older.Account.Age, older.Account.ID, older.Expires = "old", "ann", time.Now()
	for name, ctx := range map[string]context.Context{
		"the same keys": asCaller(t, older), "unknown keys": asCaller(t, widerUser{older, 1, 1}),
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if p := recover(); p == nil {
					t.Error("the code goes on without its caller")
				}
			}()
			_, _ = entity.Caller[sessionUser[int]](ctx)
		})
	}
}

func TestACallerWhoseTypeHasChangedFailsTemporarily(t *testing.T) {
	type user = tenantUser[[]string]
	counters := entity.Stored[int]("counter")
	optional := entity.Method(counters, "optional", func(n *int, c entity.Ctx, _ entity.None) (int, error) {
		*n++
		_, _ = entity.Caller[user](c)
		return *n, nil
	})
	required := entity.Method(counters, "required", entity.NeedsCaller(func(n *int, _ entity.Ctx, _ user, _ entity.None) (int, error) {
		*n++
		return *n, nil
	}))
	view := entity.CallerView(counters, "view", func(n *int, _ user, _ entity.None) (int, error) { return *n, nil })
	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	ctx := ok(entity.Join(t.Context(), sandbox, entity.Sharding{}, counters))

	older := ok(entity.WithCaller(ctx, tenantUser[string]{Tenant: "acme", Name: "ann", Rights: "admin"})) // Rights is encoded between the others
	_, optionalErr := optional(older, counters, "a", entity.None{})
	_, requiredErr := required(older, counters, "a", entity.None{})
	_, viewErr := view(older, counters, "a", entity.None{})
	for name, err := range map[string]error{"Caller": optionalErr, "NeedsCaller": requiredErr, "CallerView": viewErr} {
		if !errors.Is(err, entity.ErrTemporary) || !strings.Contains(err.Error(), "tenantUser[[]string]") {
			t.Errorf("%s: got %v, want a temporary error that names the type", name, err)
		}
	}
	equal(t, ok(view(ok(entity.WithCaller(ctx, user{Name: "ann"})), counters, "a", entity.None{})), 0)
}
