// Package sockets tests gateway.Socket on clusters in virtual time, and measures it over loopback.
package sockets

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/entity"
)

type player struct{ Name, Role string }

func (p player) CallerName() string { return p.Name }

type room struct {
	Players string
	Lists   []string // each that has differed from the one before
	X       int
	Ticked  bool
	Text    string
	Banned  string
}

type step struct {
	X int `json:"x"`
}

// A line counts how often it becomes JSON. Some texts make that fail.
type line struct{ Text string }

// A board counts how often it becomes JSON.
type board struct{ X int }

var lineEncodings, boardEncodings, activations, cleanups atomic.Int64

func (l line) MarshalJSON() ([]byte, error) {
	lineEncodings.Add(1)
	switch l.Text {
	case "unencodable":
		return nil, errors.New("no JSON form")
	case "panic":
		panic("no JSON form")
	case "latin-1":
		return []byte("\"caf\xe9\""), nil
	}
	return json.Marshal(l.Text)
}

func (b board) MarshalJSON() ([]byte, error) {
	boardEncodings.Add(1)
	return json.Marshal(b.X)
}

const errRefused = entity.Error("refused")

// A game is a type of room with its operations.
type game struct {
	*entity.Type[room]
	said                     entity.PushOp[room, line]
	say, whisper, write, ban entity.Op[room, string, int]
	move                     entity.Op[room, step, int]
	state                    entity.ViewOp[room, entity.None, room]
	board, seat, text        entity.Operation[room]
	admits                   bool // it has OnConnect
}

var (
	inMemory = declare(entity.InMemory[room]("room", entity.KeepOnMove()))
	stored   = declare(entity.Stored[room]("stored-room"))
)

func declare(rooms *entity.Type[room]) *game {
	g := &game{Type: rooms, said: entity.Push[line](rooms, "said")}
	g.say = entity.Method(rooms, "say", func(r *room, c entity.Ctx, text string) (int, error) {
		g.said(c, line{text})
		switch text {
		case "fail":
			return 0, errRefused
		case "crash":
			panic("on purpose")
		case "slow":
			time.Sleep(8 * time.Second)
		case "delete":
			c.Delete()
			return 0, nil
		}
		r.X++
		return r.X, nil
	})
	g.whisper = entity.Method(rooms, "whisper", func(_ *room, c entity.Ctx, to string) (int, error) {
		g.said.To(c, line{"psst"}, slices.Collect(strings.FieldsSeq(to))...)
		return 0, nil
	})
	g.write = entity.Method(rooms, "write", func(r *room, _ entity.Ctx, text string) (int, error) {
		r.Text = text
		return len(text), nil
	})
	g.ban = entity.Method(rooms, "ban", func(r *room, c entity.Ctx, name string) (int, error) {
		for i := range 3 {
			g.said.To(c, line{fmt.Sprint("notice ", i)}, name)
		}
		if g.admits {
			c.DisconnectCaller(name, errBanned)
		}
		r.Banned = name
		return r.X, nil
	})
	g.move = entity.Method(rooms, "move", func(r *room, c entity.Ctx, s step) (int, error) {
		p, known := entity.Caller[player](c)
		if known && !strings.Contains(r.Players, p.Name) {
			return 0, errRefused
		}
		r.X += s.X
		return r.X, nil
	})
	g.state = entity.View(rooms, "state", func(r *room, _ entity.None) (room, error) { return *r, nil })
	g.board = entity.View(rooms, "board", func(r *room, _ entity.None) (board, error) { return board{r.X}, nil })
	g.text = entity.View(rooms, "text", func(r *room, _ entity.None) (line, error) { return line{r.Text}, nil })
	g.seat = entity.CallerView(rooms, "seat", func(r *room, p player, _ entity.None) (string, error) {
		names := strings.Fields(r.Players)
		if p.Name == r.Banned || len(names) >= 4 && !slices.Contains(names[:4], p.Name) {
			return "", errRefused
		}
		return p.Name + p.Role, nil
	})
	entity.OnPresence(rooms, notePlayers)
	return g
}

// notePlayers leaves out the connections without a caller.
func notePlayers(r *room, _ entity.Ctx, present []player) error {
	var names []string
	for _, p := range present {
		if p.Name == "poison" {
			return errRefused
		}
		names = append(names, strings.Fields(p.Name)...)
	}
	if list := strings.Join(names, " "); list != r.Players {
		r.Players = list
		r.Lists = append(r.Lists, list)
	}
	return nil
}

func init() {
	tick := entity.Method(inMemory.Type, "tick", func(r *room, _ entity.Ctx, none entity.None) (entity.None, error) {
		r.Ticked = true
		return none, nil
	})
	entity.OnActivate(inMemory.Type, func(_ *room, c entity.Ctx) (func(), error) {
		activations.Add(1)
		tick.After(c, "tick", time.Second/5, entity.None{})
		return func() { cleanups.Add(1) }, nil
	})
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[V any](v V, err error) V {
	check(err)
	return v
}
