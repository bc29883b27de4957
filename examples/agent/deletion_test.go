//go:build full || acceptance

package main

import (
	"encoding/hex"
	"errors"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
)

// The deleted tenant has secret in all its texts.
const secret, kept = "xyzzy-secret", "plugh-kept"

func TestADeletedTenantLeavesNoText(t *testing.T) {
	t.Parallel()
	url := pgtest.New(t).URL()
	startNode(t, "-store", url).deleteBusyTenant(url, func() {})
}

// The tenant hears of the chat only after it has closed, as if the deletion had listed its chats too early.
func TestAChatStoredAfterTheClosingIsErased(t *testing.T) {
	t.Parallel()
	s := startNode(t)
	s.must(s.chat(ann, 1).post("ask", Question{"hold-forever ."}))
	ctx, err := entity.Join(s.ctx, s.node, entity.Sharding{})
	s.must(err)
	_, err = Close(ctx, Tenants, "acme", entity.None{})
	s.must(err)
	_, err = Opened(ctx, Tenants, "acme", "acme/ann/1")
	s.must(err)
	_, err = Deletions.Result(ctx, "acme/ann/1")
	s.must(err)
	unwanted := func(id string, err error) bool {
		t.Errorf("listed %q, %v; want nothing", id, err)
		return true
	}
	Chats.IDs("")(ctx, "")(unwanted)
	Turns.IDs("")(ctx, "")(unwanted)
}

// deleteBusyTenant deletes turns that have ended, wait for an approval, stream, wait for a permit, and are
// being started. It calls fault meanwhile.
func (s *service) deleteBusyTenant(database string, fault func()) {
	user := User{"initech", "joe"}
	_, err := s.run(User{"initech-2", "joe"}, "y\n", "ask", "1", "Note: "+kept)
	s.must(err)
	for _, text := range []string{"Note: " + secret, "The note?"} {
		_, err := s.run(user, "y\n", "ask", "1", text)
		s.must(err)
	}
	s.must(s.chat(user, 1).post("ask", Question{"Note: more " + secret}))
	_, err = s.chat(user, 1).settled()
	s.must(err)
	for i := range 7 {
		s.must(s.chat(user, 2+i).post("ask", Question{secret + " hold-forever ."}))
	}
	s.awaitCalls(user.Tenant, 5)
	before := s.tablesWith(database, secret)
	s.t.Log("before the deletion, the text is in", before)
	if !strings.Contains(before, "agent_notes") {
		s.t.Fatal("the dump lacks the note")
	}

	var clients sync.WaitGroup
	for i := range 3 {
		clients.Go(func() { s.askUntilDeleted(user, 100*(i+1)) })
	}
	clients.Go(func() { _, err = s.run(User{user.Tenant, admin}, "", "delete", user.Tenant) })
	fault()
	clients.Wait()
	s.must(err)

	s.awaitCalls(user.Tenant, 0)
	turn, err := s.chat(user, 1).settled()
	s.must(err)
	err = s.chat(user, 1).post("ask", Question{secret})
	if turn != (Turn{}) || !errors.Is(err, errDeleted) {
		s.t.Errorf("after the deletion, the chat has %+v, and a question gets %v", turn, err)
	}
	await(s.t, "tables with the text", "", func() string { return s.tablesWith(database, secret) })
	if tables := s.tablesWith(database, user.Tenant+"\t"); strings.Contains(tables, "agent_") {
		s.t.Error("the tenant has rows in", tables)
	}
	if tables := s.tablesWith(database, kept); !strings.Contains(tables, "agent_notes") {
		s.t.Error("the other tenant's text is only in", tables)
	}
}

func (s *service) askUntilDeleted(user User, firstChat int) {
	var err error
	for i := 0; i < 20 && err == nil; i++ {
		err = s.chat(user, firstChat+i).post("ask", Question{secret})
	}
	if err != nil && !errors.Is(err, errDeleted) {
		s.t.Error(err)
	}
}

// tablesWith searches the output of pg_dump, which has binary columns in hexadecimal.
func (s *service) tablesWith(database, text string) (tables string) {
	dump, err := exec.CommandContext(s.ctx, "pg_dump", database).Output()
	pgtest.Require(s.t, err)
	for table := range strings.SplitSeq(string(dump), "\nCOPY ") {
		if strings.Contains(table, text) || strings.Contains(table, hex.EncodeToString([]byte(text))) {
			name, _, _ := strings.Cut(table, " ")
			tables += name + " "
		}
	}
	return tables
}
