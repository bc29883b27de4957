// Lobby serves chat rooms over WebSockets.
package main

import (
	"context"
	"embed"
	"net/http"
	"slices"
	"time"

	"github.com/troupe-go/troupe/app"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/gateway"
	_ "github.com/troupe-go/troupe/store/sqlite"
)

type Player string

func (p Player) CallerName() string { return string(p) }

type Line struct {
	Seq  int64  `json:"seq"`
	From Player `json:"from"`
	Text string `json:"text"`
}

type Room struct {
	Present []Player          // one for each connection
	Seated  []Player          // also those who have just lost theirs
	Logins  map[Player]string // the latest session of each seat
	Lines   []Line
}

func (r *Room) Say(c entity.Ctx, text string) (entity.None, error) {
	if len(text) > 1000 {
		return entity.None{}, entity.Error("the text is too long")
	}
	from, _ := entity.Caller[Player](c)
	line := Line{c.Seq() + 1, from, text}
	r.Lines = append(r.Lines[max(len(r.Lines)-99, 0):], line)
	Said(c, line)
	return entity.None{}, nil
}

func (r *Room) History(after int64) ([]Line, error) {
	return slices.DeleteFunc(slices.Clone(r.Lines), func(l Line) bool { return l.Seq <= after }), nil
}

func (r *Room) Seats(Player, entity.None) ([]Player, error) { return r.Seated, nil }

func (r *Room) Connect(c entity.Ctx, p Player) error {
	const errReplaced = entity.Error("you have joined from another page")
	session, resumed := c.Session()
	switch {
	case p == "":
		return entity.ErrNoCaller
	case resumed && r.Logins[p] != "" && r.Logins[p] != session:
		return errReplaced
	case slices.Contains(r.Seated, p):
		c.DisconnectCaller(string(p), errReplaced)
	case len(r.Seated) == 4:
		return entity.Error("the room is full")
	default:
		r.Seated = append(r.Seated, p)
	}
	if r.Logins == nil {
		r.Logins = map[Player]string{}
	}
	r.Logins[p] = session
	r.Present = append(r.Present, p) // so that Presence notices one who leaves at once
	return nil
}

func (r *Room) Presence(c entity.Ctx, present []Player) error {
	for _, p := range r.Present {
		if !slices.Contains(present, p) {
			Unseat.After(c, string(p), 10*time.Second, p)
		}
	}
	r.Present = present
	return nil
}

func (r *Room) Unseat(_ entity.Ctx, p Player) (entity.None, error) {
	if !slices.Contains(r.Present, p) {
		r.Seated = slices.DeleteFunc(r.Seated, func(other Player) bool { return other == p })
		delete(r.Logins, p)
	}
	return entity.None{}, nil
}

func (r *Room) Activate(c entity.Ctx) (cleanup func(), err error) {
	for _, p := range r.Seated { // timers are not stored
		Unseat.After(c, string(p), 10*time.Second, p)
	}
	return nil, nil
}

var (
	Rooms   = entity.Stored[Room]("room")
	Said    = entity.Push[Line](Rooms, "said")
	Say     = entity.Method(Rooms, "say", (*Room).Say)
	Unseat  = entity.Method(Rooms, "unseat", (*Room).Unseat)
	History = entity.View(Rooms, "history", (*Room).History)
	Seats   = entity.CallerView(Rooms, "seats", (*Room).Seats)
)

//go:embed page
var page embed.FS

func init() {
	entity.OnConnect(Rooms, (*Room).Connect)
	entity.OnPresence(Rooms, (*Room).Presence)
	entity.OnActivate(Rooms, (*Room).Activate)
}

func main() {
	app.Main(app.Service{Name: "lobby", Start: func(ctx context.Context, n *app.Node) (http.Handler, error) {
		api := gateway.Authenticated(func(r *http.Request, _ gateway.Call) (Player, error) {
			return Player(r.URL.Query().Get("name")), nil // a real service checks a cookie or a token
		})
		gateway.Socket(api, "/rooms/{id}/live", Rooms, []entity.Operation[Room]{Say, History, Seats, Said}, gateway.Reauthorize())
		mux := http.NewServeMux()
		mux.Handle("/", api)
		mux.Handle("/page/", http.FileServerFS(page))
		mux.Handle("/{$}", http.RedirectHandler("/page/", http.StatusFound))
		_, err := entity.Join(ctx, n.Node, n.Sharding, Rooms, api)
		return mux, err
	}})
}
