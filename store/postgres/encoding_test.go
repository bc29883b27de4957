//go:build full || acceptance

package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/troupe-go/troupe/internal/testing/inboxtest"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/driver"
)

// encoded creates a database and returns its name and URL.
func encoded(t *testing.T, encoding string) (name, url string) {
	t.Helper()
	c := fresh(t)
	name = fmt.Sprintf("encoded%d", schemas.Add(1))
	execute(t, session(t, c), "CREATE DATABASE "+name+" TEMPLATE template0 ENCODING '"+encoding+"'")
	return name, c.URL + "&dbname=" + name
}

func TestTextSurvivesEveryClientEncoding(t *testing.T) {
	for _, server := range []string{"UTF8", "LATIN1", "WIN1252", "SQL_ASCII"} {
		database, url := encoded(t, server)
		clients := []string{"SQL_ASCII", "UTF8"}
		if server == "UTF8" {
			clients = []string{"LATIN1", "EUC_JP", "SJIS"}
		}
		for _, client := range clients {
			for source, configure := range map[string]func(*testing.T, *Config){
				"URL": func(_ *testing.T, c *Config) { c.URL += "&client_encoding=" + client },
				"environment": func(t *testing.T, _ *Config) {
					t.Setenv("PGCLIENTENCODING", client)
					t.Setenv("PGOPTIONS", "-c client_encoding="+client)
				},
				"role": func(t *testing.T, c *Config) {
					alter := "ALTER ROLE postgres IN DATABASE " + database
					conn := session(t, *c)
					execute(t, conn, alter+" SET client_encoding = '"+client+"'")
					t.Cleanup(func() { _, _ = conn.Exec(context.WithoutCancel(t.Context()), alter+" RESET ALL") })
				},
				"pool": func(t *testing.T, c *Config) {
					pool, err := pgxpool.New(t.Context(), c.URL+"&pool_max_conns=1&client_encoding="+client)
					must(t, err)
					c.URL, c.Pool = "", pool
					t.Cleanup(func() {
						defer pool.Close()
						var got string
						if err := pool.QueryRow(context.WithoutCancel(t.Context()), "SHOW client_encoding").Scan(&got); err != nil || got != client {
							t.Errorf("the application's session has the encoding %q, %v; want %s", got, err, client)
						}
					})
				},
			} {
				t.Run(server+"/"+client+"/"+source, func(t *testing.T) {
					c := Config{URL: url, Schema: "größe"}
					configure(t, &c)
					checkText(t, opened(t, c), driver.TypeID{Cluster: client + source, Type: "größe"})
				})
			}
		}
	}
}

// checkText stores IDs that most encodings lack, and reads them back as keys and as recipients.
func checkText(t *testing.T, s *Store, r driver.TypeID) {
	t.Helper()
	ids := []string{"Zoë", "ann", "ソ日本", "😀"}
	tenure := driver.Ownership{Shard: r.Shard("ü"), Epoch: driver.Epoch{Term: 1, N: 1}}
	batch := driver.MessageBatch{TypeID: r, Writer: r.Cluster, Number: 1, Limit: driver.Backlog{Messages: 10, Bytes: 100}}
	for _, id := range ids {
		must(t, errOf(s.Put(t.Context(), tenure, id, 0, []byte(id))))
		batch.Messages = append(batch.Messages, driver.Message{Type: r.Type, Entity: id, Data: []byte(id)})
	}
	must(t, s.Enqueue(t.Context(), batch))
	entries, err := s.List(t.Context(), tenure.Shard, "", 10)
	must(t, err)
	pages, err := s.Receive(t.Context(), r, ids, 0)
	must(t, err)
	write := driver.Write{Ownership: tenure, Entity: ids[2], Events: []driver.Record{{Seq: 1, Name: ids[3]}}}
	must(t, s.Commit(t.Context(), driver.Batch{Writer: r.Cluster, Number: 1, Writes: []driver.Write{write}}))
	if found, err := s.Load(t.Context(), r, []driver.Query{{Entity: ids[2], Limit: 1}}); err != nil || len(found[0].Events) != 1 || found[0].Events[0].Name != ids[3] {
		t.Errorf("Load = %+v, %v; want the event %q", found, err, ids[3])
	}
	for i, id := range ids {
		if len(entries) != len(ids) || entries[i].Key != id {
			t.Errorf("List returned %+v; want the key %q at %d", entries, id, i)
		}
		if m := pages[i].Messages; len(m) != 1 || m[0].Entity != id || m[0].Type != r.Type {
			t.Errorf("%q received %+v; want its one message", id, m)
		}
	}
}

func TestKeysAreKeptInEveryEncoding(t *testing.T) {
	for _, encoding := range []string{"UTF8", "LATIN1", "WIN1252", "SQL_ASCII"} {
		t.Run(encoding, func(t *testing.T) {
			_, url := encoded(t, encoding)
			s := connect(t, Config{URL: url})
			defer s.Close()
			inboxtest.RunKeptKeys(t, s)
		})
	}
}

func TestOtherMultibyteEncodingsAreRefused(t *testing.T) {
	for _, encoding := range []string{"EUC_JP", "EUC_KR"} {
		_, url := encoded(t, encoding)
		c := Config{URL: url}
		for _, err := range []error{errOf(Open(t.Context(), c)), Migrate(t.Context(), c)} {
			if !errors.Is(err, store.ErrBadArgument) || !strings.Contains(err.Error(), encoding) || !strings.Contains(err.Error(), "UTF8") {
				t.Errorf("got %v; want ErrBadArgument that names %s and UTF8", err, encoding)
			}
		}
	}
}
