package postgrestest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/troupe-go/troupe/internal/testing/tier"
)

type recorder struct {
	testing.TB
	result string
}

func (r *recorder) Skip(args ...any)  { r.result = "skip: " + fmt.Sprint(args...) }
func (r *recorder) Fatal(args ...any) { r.result = "fail: " + fmt.Sprint(args...) }

func TestMissingProgramSkipsExceptInCI(t *testing.T) {
	_, missing := newProcess("no-such-server")
	for ci, want := range map[string]string{"": "skip", "true": "fail"} {
		t.Setenv("CI", ci)
		r := &recorder{TB: t}
		Require(r, missing)
		if !strings.HasPrefix(r.result, want) || !strings.Contains(r.result, "make integration") {
			t.Errorf("CI=%q: %q, want %s naming make integration", ci, r.result, want)
		}
		if Require(r, errors.New("broken")); r.result != "fail: broken" {
			t.Errorf("CI=%q, another error: %q, want a failure", ci, r.result)
		}
	}
}

func TestPgBouncerReachesTheServer(t *testing.T) {
	tier.Need(t, tier.Full)
	conn, err := pgx.Connect(t.Context(), New(t).PgBouncer(t, "transaction"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	if err := conn.Ping(t.Context()); err != nil {
		t.Error(err)
	}
}
