//go:build full || acceptance

package main

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store"
)

func TestIndexes(t *testing.T) {
	withCluster(t, 1, func(c *cluster) {
		c.want("indexes --json", 0, "[]")
		type note struct {
			Tag  string
			Rank int
		}
		plain, indexed := entity.Stored[note]("note"), entity.Stored[note]("note")
		write := entity.Method(indexed, "write", func(n *note, _ entity.Ctx, next note) (int, error) { *n = next; return 0, nil })
		entity.NewIndex(indexed, "tag", func(n *note) ([]entity.IndexKey, string) { return []entity.IndexKey{{n.Tag, n.Rank}}, "\x1b[2J\u202e" })
		notes, err := indexed.Join(c.Node(0))
		c.check(err)
		for id, n := range map[string]note{"a": {"x", -1}, "b\a": {"x", 10}, "c": {"y", 9}} {
			_, err = write(c.t.Context(), notes, id, n)
			c.check(err)
		}
		c.want("indexes find note tag x --limit 1", 0, `["x",-1] a`, "--after=")
		c.want("indexes find note tag -- x -1", 0, `["x",-1] a`)
		c.want("indexes find note tag x --from 9", 0, `VALUE ["x",10] "b\a"`)
		c.want("indexes find note tag x --from nine", exitFailure, "type")
		c.want("indexes find note rank", exitFailure, "declares no index")
		c.want("indexes", 0, "note tag false ready")
		c.want("indexes drop note tag -y", exitFailure, "still declared")
		c.want("indexes rebuild note rank -y", exitFailure, "no such index")

		_, err = plain.Join(c.Node(1))
		c.check(err)
		c.want("indexes rebuild note tag -y", 0)
		time.Sleep(5 * time.Second)
		c.want("indexes", 0, "building "+node1+" hosts the type")
		c.want("why", exitProblem, `index "tag" of note can be read, but`)

		c.check(c.Leave(0))
		c.handlers[0], err = manage.Handler(c.Node(1), manage.Options{BasePath: "/ops", Token: token, OpenReads: true})
		c.check(err)
		time.Sleep(5 * time.Second)
		c.want("indexes", 0, "undeclared")
		c.want("indexes drop note tag -y", 0, "dropped")
		c.want("indexes --json", 0, "[]")
		t.Setenv("TROUPE_TOKEN", "wrong")
		c.want("indexes find note tag", exitDenied, "token")
	})
}

// takeNames starts a node, has some entities take a unique name each, and returns the results and the index.
func takeNames(t *testing.T, db store.Store, shards int, takers ...string) (results string) {
	typ := entity.Stored[string]("user")
	take := entity.Method(typ, "take", func(name *string, c entity.Ctx, _ int) (int, error) { *name = c.ID()[:1]; return 0, nil })
	byName := entity.NewIndex(typ, "name", func(name *string) ([]entity.IndexKey, string) { return []entity.IndexKey{{*name}}, *name }).Unique()
	n, err := troupe.Start(t.Context(), troupe.Config{Store: db, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Kill()
	users, err := typ.Join(n, entity.Sharding{Shards: shards})
	for _, id := range takers {
		_, err := take(t.Context(), users, id, 0)
		results += entity.OutcomeOf(err).String() + " "
	}
	for e, failed := range byName.Find(t.Context(), users, entity.IndexQuery{}) {
		results, err = results+e.Value+"="+e.ID+" ", errors.Join(err, failed)
	}
	if err := errors.Join(err, n.Leave(t.Context()), db.Close()); err != nil {
		t.Fatal(err)
	}
	return results
}

func TestIndexesSurviveAReshardAndACopy(t *testing.T) {
	t.Parallel()
	c := newCopying(t, pgtest.New(t))
	c.equal("at first", takeNames(t, c.source(), 4, "ann", "bob"), "succeeded succeeded a=ann b=bob ")
	const since = `SELECT json_extract(CAST(value AS text), '$.Since') FROM state WHERE key = 'name'`
	built := c.inFile("", since)
	var out strings.Builder
	if run(t.Context(), nil, []string{"reshard", "-y", "sqlite:" + c.path, "user", "7"}, strings.NewReader(""), &out, &out) != 0 {
		t.Fatal(&out)
	}
	c.equal("after the reshard", takeNames(t, c.source(), 7, "al", "cy"), "rejected succeeded a=ann b=bob c=cy ")
	c.command(0)
	c.equal("after the copy", takeNames(t, c.target(), 7, "bea", "dee"), "rejected succeeded a=ann b=bob c=cy d=dee ")
	c.equal("the last build", c.inSchema("", `SELECT convert_from(value, 'UTF8')::json->>'Since' FROM state WHERE key = 'name'`), built[:1])
}
