package entitytest_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/entity/entitytest"
	"github.com/troupe-go/troupe/wire"
)

// A recorder collects the failures of a check.
type recorder struct {
	testing.TB
	failures []string
}

func (r *recorder) Errorf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func (r *recorder) Fatalf(format string, args ...any) { r.Errorf(format, args...); runtime.Goexit() }
func (r *recorder) Fatal(args ...any)                 { r.Fatalf("%v", args...) }
func (r *recorder) Logf(string, ...any)               {}

// A check runs CheckSchema for one declaration and returns its failures.
type check func(t *testing.T, path string) string

func checkOf[S any](typ *entity.Type[S]) check {
	return func(t *testing.T, path string) string {
		r, done := &recorder{TB: t}, make(chan struct{})
		go func() {
			defer close(done)
			entitytest.CheckSchema(r, path, typ)
		}()
		<-done
		return strings.Join(r.failures, "\n")
	}
}

func stored[S any](options ...entity.Option) check { return checkOf(entity.Stored[S]("t", options...)) }

func sourced[S any](options ...entity.Option) check {
	return checkOf(entity.EventSourced("t", func(*S, any) {}, options...))
}

func method[A, R any](name string, aliases ...string) check {
	typ := entity.InMemory[int]("t")
	entity.Method(typ, name, func(*int, entity.Ctx, A) (r R, err error) { return r, nil }).Alias(aliases...)
	return checkOf(typ)
}

func TestChanges(t *testing.T) {
	type item struct{ OnHand int32 }
	type other struct{ Count int32 }
	type tagged struct {
		OnHand int32 `json:"on_hand"`
	}
	type short struct {
		OnHand int32 `json:"n"`
	}
	type renamed struct {
		Available int32 `cbor:"OnHand"`
	}
	type hidden struct {
		OnHand int32
		Secret string `json:"-"`
	}
	type decided struct {
		OnHand int32
		Secret string `json:"-" cbor:"-"`
	}
	type omitted struct {
		OnHand int32 `json:"on_hand,omitempty"`
	}
	type optional = struct{ OnHand *int }
	inCBOR, inJSON, foreign := entity.Codec(cipher{wire.CBOR}), entity.Codec(cipher{wire.JSON}), entity.Codec(plainJSON{wire.JSON})
	event, convert := entity.Event[item]("e"), func(item) other { return other{} }
	for name, tt := range map[string]struct {
		old, current check
		want         string // in the only failure
	}{
		"added field":       {stored[item](), stored[struct{ OnHand, More int32 }](), ""},
		"wider number":      {stored[item](), stored[struct{ OnHand *int }](), ""},
		"another spelling":  {stored[[]item](), stored[[]tagged](), ""},
		"rename with a tag": {stored[item](), stored[renamed](), ""},
		"upcast state":      {stored[item](), stored[other](entity.StateName("v2"), entity.Upcast("state", convert)), ""},
		"decided field":     {stored[item](), stored[decided](), ""},
		"replayed snapshot": {sourced[item](event), sourced[other](event), ""},
		"upcast event":      {sourced[int](event), sourced[int](entity.Event[other]("f"), entity.Upcast("e", convert)), ""},
		"alias":             {method[item, int]("a"), method[item, int]("b", "a"), ""},

		"encrypted, new tag":      {stored[item](inCBOR), stored[tagged](inCBOR), ""},
		"encrypted, kept key":     {stored[item](inCBOR), stored[renamed](inCBOR), ""},
		"encrypted, renamed":      {stored[item](inCBOR), stored[other](inCBOR), "OnHand is gone"},
		"encrypted JSON, renamed": {stored[item](inJSON), stored[renamed](inJSON), "OnHand is gone"},
		"foreign, added field":    {stored[item](foreign), stored[struct{ OnHand, More int32 }](foreign), ""},
		"foreign, new tag":        {stored[item](foreign), stored[tagged](foreign), "field OnHand was"},
		"omitted zero":            {stored[omitted](), stored[optional](), "read as nil"},
		"encrypted omitted zero":  {stored[omitted](inCBOR), stored[optional](inCBOR), "read as nil"},
		"omitted in an argument":  {method[[]omitted, int]("a"), method[[]optional, int]("a"), "read as nil"},
		"zero in a snapshot":      {sourced[item](event), sourced[optional](event), "read as nil"},
		"no longer a pointer":     {stored[optional](), stored[stock](), "read as zero"},
		"added omitempty":         {stored[item](), stored[omitted](), ""},

		"hidden field":     {stored[item](), stored[hidden](), `hidden.Secret`},
		"renamed field":    {stored[map[string]item](), stored[map[string]other](), `[].OnHand is gone: if it was renamed or has a new tag, keep its key with the tag cbor:"OnHand"`},
		"another key":      {stored[item](), stored[short](), `cbor:"OnHand"`},
		"removed struct":   {stored[struct{ A, B item }](), stored[struct{ A item }](), "field B is gone"},
		"narrower number":  {stored[item](), stored[struct{ OnHand int16 }](), "was int32 and is now int16"},
		"unsigned number":  {stored[item](), stored[struct{ OnHand uint64 }](), "was int32 and is now uint64"},
		"map key":          {stored[map[string]int](), stored[map[int]int](), "map[int64]"},
		"codec":            {stored[item](), stored[item](entity.Codec(wire.JSON)), "now json"},
		"state name":       {stored[item](), stored[item](entity.StateName("v2")), "entity.Upcast"},
		"type name":        {stored[item](), checkOf(entity.Stored[item]("u")), "start empty"},
		"storage":          {stored[item](), sourced[item](event), "now event-sourced"},
		"pruned snapshot":  {sourced[item](event, entity.KeepEvents(1)), sourced[other](event), "OnHand is gone"},
		"removed event":    {sourced[int](event), sourced[int](entity.Event[item]("f")), `event "e" is gone`},
		"changed event":    {sourced[int](event), sourced[int](entity.Event[other]("e")), "another name"},
		"renamed method":   {method[item, int]("a"), method[item, int]("b"), "Op.Alias"},
		"changed argument": {method[item, int]("a"), method[string, int]("a"), "declare a new method"},
		"wider float":      {method[float32, int]("a"), method[float64, int]("a"), "now cbor float64"},
		"changed result":   {method[item, int]("a"), method[item, string]("a"), "the result of"},
	} {
		path := filepath.Join(t.TempDir(), "new", "schema.json")
		if got := tt.old(t, path); !strings.Contains(got, "-entity.update") {
			t.Errorf("%s: without a file: %q", name, got)
		}
		_ = flag.Set("entity.update", "true")
		recorded := tt.old(t, path)
		_ = flag.Set("entity.update", "false")
		got := tt.current(t, path)
		if recorded != "" || (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) || strings.Contains(got, "\n") {
			t.Errorf("%s: got %q after %q, want %q", name, got, recorded, tt.want)
		}
	}
}

func TestEditedFiles(t *testing.T) {
	text, err := os.ReadFile("testdata/wallet.json")
	if err != nil {
		t.Fatal(err)
	}
	for content, valid := range map[string]bool{
		"\uFEFF" + strings.ReplaceAll(string(text), "\n", "\r\n"): true,
		"": false, "{}": false, "null": false, string(text) + string(text): false, "<<<<<<< HEAD\n" + string(text): false,
	} {
		path := filepath.Join(t.TempDir(), "schema.json")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := checkOf(Wallets)(t, path); valid && got != "" || !valid && !strings.Contains(got, "not an entity schema") {
			t.Errorf("%.40q: got %q", content, got)
		}
	}
}

type logRecorder struct {
	testing.TB
	log string
}

func (r *logRecorder) Logf(format string, args ...any) { r.log += fmt.Sprintf(format, args...) }

func TestANewFieldOfAnEventSourcedStateMentionsSnapshots(t *testing.T) {
	path := filepath.Join(t.TempDir(), "schema.json")
	recorded := `{"entity":"t","storage":"event-sourced","states":{"state":{"":"cbor struct",".Cents":"int64"}}}`
	if err := os.WriteFile(path, []byte(recorded), 0o600); err != nil {
		t.Fatal(err)
	}
	type account struct{ Cents, Payments int }
	for name, want := range map[string]bool{"state": true, "state.v2": false} {
		r := &logRecorder{TB: t}
		entitytest.CheckSchema(r, path, entity.EventSourced("t", func(*account, any) {}, entity.Event[int]("paid"), entity.StateName(name)))
		if strings.Contains(r.log, `snapshots lack ["Payments"]`) != want {
			t.Errorf("with the name %q, the log is %q; want a mention of snapshots: %v", name, r.log, want)
		}
	}
}
