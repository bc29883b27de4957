package entity_test

import (
	"context"
	"fmt"

	"github.com/troupe-go/troupe/entity"
)

// A field that HTTP responses leave out needs a cbor tag, which says whether it is stored.
func ExampleStored_hiddenFields() {
	type Login struct {
		Hash    string `cbor:"Hash" json:"-"` // stored
		Session string `cbor:"-" json:"-"`    // not stored
	}
	logins := entity.Stored[Login]("login")
	register := entity.Method(logins, "register", func(l *Login, _ entity.Ctx, hash string) (entity.None, error) {
		l.Hash = hash
		return entity.None{}, nil
	})
	matches := entity.View(logins, "matches", func(l *Login, hash string) (bool, error) { return l.Hash == hash, nil })

	sandbox := entity.NewStrictSandbox()
	defer sandbox.Close()
	client := ok(logins.In(sandbox))
	ok(register(context.Background(), client, "ann", "5f4dcc3b"))
	sandbox.Restart()
	fmt.Println(matches(context.Background(), client, "ann", "5f4dcc3b"))
	// Output: true <nil>
}
