package main

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/workflow"
)

func TestPlay(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	var out screen
	err := play(&out)
	want := `(?s)You said: Hello.* 3 tokens.*\[y/N\] y\nThe note is saved.*bob@.*We launch on Friday.* 13 tokens.*eve@.*There is no note.* 0 tokens for acme`
	if err != nil || !regexp.MustCompile(want).MatchString(out.text) {
		t.Error(out.text, err)
	}
}

func TestCommands(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	s := startNode(t)
	for _, tt := range []struct{ args, typed, out, err string }{
		{"ask|1|a drop b", "", "[starting again]\nYou said: a drop b\n", ""},
		{"ask|1|\x1b[2J", "", "You said: \uFFFD[2J\n", ""},
		{"ask|1|Note: it's;--", "y\n", "The note is saved.\n", ""},
		{"ask|1|Note: other", "", "The user has declined.\n", ""},
		{"ask|1|Note: \x00", "y\n", "has no NUL.\n", ""},
		{"ask|2|The note?", "", "it's;--\n", ""},
		{"ask|2|refuse", "", "", "turn 2: failed"},
		{"ask|2|", "", "", "/text"},
		{"ask|2|" + strings.Repeat("x", 2001), "", "", "/text"},
		{"ask|plans|Hello", "", "", "a chat is a number"},
		{"ask|1", "", "", "Usage"},
		{"stop|3", "", "", ""},
		{"delete|acme", "", "", "403"},
		{"token|acme|ann", "", testKey.token(ann) + "\n", ""},
		{"token|a.b|c", "", "", "a name has"},
	} {
		out, err := s.run(ann, tt.typed, strings.Split(tt.args, "|")...)
		if !strings.HasSuffix(out, tt.out) || (err == nil) != (tt.err == "") || !strings.Contains(fmt.Sprint(err), tt.err) {
			t.Errorf("%.40q: got %q, %v; want %q, %s", tt.args, out, err, tt.out, tt.err)
		}
	}
	s.checkUsage(ann, 7, 5+3+5+5+15+2)
}

func TestATokenReachesOnlyItsOwnChats(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	s := startNode(t)
	for _, tt := range []struct {
		token, path string
		want        error
	}{
		{testKey.token(ann), chatPath(ann, "1"), nil},
		{"", chatPath(ann, "1"), client.ErrUnauthenticated},
		{signingKey("another").token(ann), chatPath(ann, "1"), client.ErrUnauthenticated},
		{strings.Replace(testKey.token(User{"acme", "bob"}), "bob", "ann", 1), chatPath(ann, "1"), client.ErrUnauthenticated},
		{testKey.token(User{"acme", admin}), chatPath(ann, "1"), client.ErrForbidden},
		{testKey.token(User{"globex", "ann"}), chatPath(ann, "1") + "/turns/1/tokens", client.ErrForbidden},
		{testKey.token(User{"globex", admin}), "/tenants/acme/delete", client.ErrForbidden},
		{testKey.token(ann), chatPath(ann, "plans"), client.ErrForbidden},
	} {
		_, err := client.Get[any](s.ctx, client.New(s.urls[0], client.Bearer(tt.token)), tt.path)
		if !errors.Is(err, tt.want) {
			t.Errorf("%s with %q: got %v, want %v", tt.path, tt.token, err, tt.want)
		}
	}
}

func TestAStoppedTurnIsBilledAndItsProposalIsVoid(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	s := startNode(t)
	chat := s.chat(ann, 1)
	stale := Decision{Approved: true}
	for range 2 {
		s.must(chat.post("ask", Question{"Note: x"}))
		turn, err := chat.settled()
		s.must(err)
		askErr, decideErr := chat.post("ask", Question{"y"}), chat.post("decide", stale)
		if !errors.Is(askErr, errBusy) || !errors.Is(decideErr, errNoProposal) {
			t.Fatalf("a second question: %v; a stale decision: %v", askErr, decideErr)
		}
		stale.Proposal = turn.Proposal.ID
		_, err = s.run(ann, "", "stop", "1")
		s.must(err)
		await(t, "the turn", Turn{Question: "Note: x", Status: workflow.Cancelled}, func() Turn {
			turn, err := chat.settled()
			s.must(err)
			return turn
		})
	}
	s.checkUsage(ann, 2, 2)
}

func TestABusyTenantDoesNotBlockAnother(t *testing.T) {
	tier.Need(t, tier.Full)
	t.Parallel()
	s := startNode(t)
	_, err := s.chat(ann, 1).settled() // the node is up
	s.must(err)
	began := time.Now()
	for i := range 8 {
		s.must(s.chat(ann, i+1).post("ask", Question{"hold on"}))
	}
	s.awaitCalls("acme", 5)
	_, err = s.run(User{"globex", "eve"}, "", "ask", "1", "Hello")
	s.must(err)
	s.model.release("hold")
	for i := range 8 {
		_, err := s.chat(ann, i+1).settled()
		s.must(err)
	}
	s.checkUsage(ann, 8, 8*4)
	s.model.checkRate(began)
}

func FuzzParseToken(f *testing.F) {
	f.Add(testKey.token(ann))
	f.Fuzz(func(t *testing.T, token string) {
		u, ok := parseToken(token)
		if ok && (!strings.HasPrefix(token, u.Tenant+"."+u.Name+".") || strings.ContainsAny(u.Tenant+u.Name, "./%")) {
			t.Errorf("%q names %+v", token, u)
		}
	})
}
