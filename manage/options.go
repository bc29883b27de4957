package manage

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/troupe-go/troupe/internal/basics/problems"
	"github.com/troupe-go/troupe/manage/internal/clusterapi"
	"github.com/troupe-go/troupe/manage/internal/web"
)

const (
	// defaultRegistrationLimit is how long an entity type without a coordinator
	// keeps a node from being ready.
	defaultRegistrationLimit = 20 * time.Second
	// defaultStreams is how many streams of events may be open at a time.
	defaultStreams = 16
	// defaultCheckLimit is how long one check of /ready, /alive or /startup may
	// take.
	defaultCheckLimit = time.Second
)

// Options configure [Handler]. The zero value serves a read-only API without stored data.
type Options struct {
	bridge //lint:ignore U1000 extension.Open uses it

	// BasePath precedes every route, such as "/ops"; empty for none. Slashes at
	// its ends do not matter.
	BasePath string
	// Token authorizes changes, sent as "Authorization: Bearer TOKEN". It has at least 16 letters,
	// digits or -._~+/ with optional trailing =. If empty, the API is read-only. Protect it with
	// TLS beyond the loopback interface.
	Token string
	// CurrentToken lets the token change while the node runs. If it and Token are set, it is called for each
	// request with a token, and its result is accepted in place of Token. A result that [CheckToken] refuses
	// matches no request.
	CurrentToken func() string
	// ReadToken is a second token, which can read all that Token can, including states and payloads. Changes and
	// calls with it get 403. It needs a Token that differs from it.
	ReadToken string
	// RequireToken makes reading need the token too. Only /ready, /alive, /startup, /metrics and the
	// dashboard's static files stay open, and without the token they omit entity IDs and error texts.
	RequireToken bool
	// OpenReads is the opposite of RequireToken: everybody who reaches the port can read without the token,
	// including the IDs of entities and dead letters. States and payloads still need it. A Token needs
	// exactly one of the two.
	OpenReads bool
	// AllowCalls lets a client with the token call any declared method or view of this node's entity
	// types, as "troupe call" does. It needs a Token.
	AllowCalls bool
	// Caller lets such a call name its caller. It looks up the name, and returns the result of
	// entity.WithCaller for ctx. An error refuses the call. Nil: no call can have a caller.
	Caller func(ctx context.Context, name string) (context.Context, error)
	// AllowRepairs lets a client with the token replace the state of any entity, or erase it, as
	// "troupe state" does. It needs a Token.
	AllowRepairs bool
	// Hosts are names, without a port, under which clients without the token reach this server's own
	// port on the loopback interface. IP addresses, localhost and the machine's name need not be
	// listed, nor does the name of a reverse proxy with another port. Other names get 421, as a
	// guard against DNS rebinding.
	Hosts []string
	// Level is what /loglevel/slog shows and changes. Nil: there is no such route.
	Level *slog.LevelVar
	// Metrics serves /metrics; see package manage/prometheus. Nil: there is no such route.
	Metrics http.Handler
	// RegistrationLimit is how long /ready waits for each entity type's region
	// to register with a coordinator, counted from the first question after the
	// node was Up; then the node is ready and the answer names the type as
	// degraded. Zero means 20 s, negative not to wait.
	RegistrationLimit time.Duration
	// Streams is how many /cluster/domain-events and watches may be open at a time; others
	// get 503. Zero means 16.
	Streams int
	// Ready, Alive and Startup are the program's own checks, asked beside those
	// of the node. A failing Alive check means that only a new process helps.
	Ready, Alive, Startup []Check
	// CheckLimit is how long each of them may take. Zero means 1 s.
	CheckLimit time.Duration
}

func (o Options) withDefaults() Options {
	o.RegistrationLimit = cmp.Or(o.RegistrationLimit, defaultRegistrationLimit)
	o.Streams = cmp.Or(o.Streams, defaultStreams)
	o.CheckLimit = cmp.Or(o.CheckLimit, defaultCheckLimit)
	if o.BasePath = strings.Trim(o.BasePath, "/"); o.BasePath != "" {
		o.BasePath = "/" + o.BasePath
	}
	return o
}

// chooseReads is the refusal of a Token alone. The handler cannot know which machines reach it, and a
// program with a token looks protected although its reads are not.
const chooseReads = "a Token alone does not protect reads, which show the IDs of entities and dead letters; choose one of:\n" +
	"\tmanage.Options{Token: token, RequireToken: true} // reads need the token too\n" +
	"\tmanage.Options{Token: token, OpenReads: true}    // everybody who reaches the port can read"

// check returns all faults of the options in one error, so that one attempt shows them all.
func (o Options) check() error {
	var found problems.List
	if o.Token != "" {
		found.Wrap("Token", CheckToken(o.Token))
	}
	if o.ReadToken != "" {
		found.Wrap("ReadToken", CheckToken(o.ReadToken))
	}
	found.Check(o.ReadToken == "" || o.Token != "" && o.Token != o.ReadToken, "ReadToken needs a Token that differs from it")
	found.Check(!o.RequireToken || o.Token != "", "RequireToken needs a Token")
	found.Check(!o.RequireToken || !o.OpenReads, "RequireToken and OpenReads exclude each other")
	found.Check(o.Token == "" || o.RequireToken || o.OpenReads, "%s", chooseReads)
	found.Check(!o.AllowCalls || o.Token != "", "AllowCalls needs a Token")
	found.Check(!o.AllowRepairs || o.Token != "", "AllowRepairs needs a Token")
	for _, name := range o.Hosts {
		found.Check(name != "" && !strings.ContainsAny(name, ":/* "), "Hosts: use a host name without scheme, port or wildcard, not %q", name)
	}
	found.Check(o.Streams >= 0, "Streams is %d: use a positive number, or none for %d", o.Streams, defaultStreams)
	found.Check(o.CheckLimit >= 0, "CheckLimit is %v: use a positive time, or none for %v", o.CheckLimit, defaultCheckLimit)
	for _, list := range []struct {
		field  string
		checks []Check
	}{{"Ready", o.Ready}, {"Alive", o.Alive}, {"Startup", o.Startup}} {
		names := map[string]bool{clusterapi.CheckNode: true, clusterapi.CheckMembership: true, clusterapi.CheckSharding: true}
		for _, c := range list.checks {
			found.Check(c.Name != "" && c.Ask != nil && !names[c.Name],
				"%s: a check needs a function and a name of its own, not %q", list.field, c.Name)
			names[c.Name] = true
		}
	}
	return errors.Join(found...)
}

// policy returns the options that decide who may do what.
func (o Options) policy() web.Policy {
	return web.Policy{
		Token: o.Token, CurrentToken: o.CurrentToken, ReadToken: o.ReadToken, RequireToken: o.RequireToken,
		AllowCalls: o.AllowCalls, AllowRepairs: o.AllowRepairs, Hosts: o.Hosts,
	}
}
