package optional_test

import (
	"reflect"
	"testing"

	"github.com/troupe-go/troupe/internal/storage/optional"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

type node struct {
	db        store.Store
	component any
}

func (n *node) Store() store.Store { return n.db }

func (n *node) Component(_ any, create func() any) any {
	if n.component == nil {
		n.component = create()
	}
	return n.component
}

// A wrappedNode hides all optional interfaces, and its slice makes it incomparable.
type wrappedNode struct {
	*node
	_ []int
}

func (n wrappedNode) Store() store.Store { return struct{ store.Store }{n.db} }

func TestEachFieldHasTheStoreIfThatImplementsIt(t *testing.T) {
	plain := &node{db: store.NewMemory()}
	optional.Attach(plain)
	if first := optional.Of(plain); optional.Of(plain) != first {
		t.Error("the interfaces were resolved twice")
	}
	for _, n := range []optional.Node{plain, wrappedNode{node: plain}, new(node)} {
		for field, value := range reflect.ValueOf(*optional.Of(n)).Fields() {
			var want any
			switch db := n.Store(); {
			case field.Name == "Capabilities" && db == nil:
				want = driver.Capabilities{}
			case field.Name == "Capabilities":
				want = db.Capabilities()
			case db != nil && reflect.TypeOf(db).Implements(field.Type):
				want = db
			}
			if field.IsExported() && value.Interface() != want {
				t.Errorf("%s of a %T has a %T; want a %T", field.Name, n, value.Interface(), want)
			}
		}
	}
}
