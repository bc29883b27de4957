package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/troupe-go/troupe/client"
	"github.com/troupe-go/troupe/workflow"
)

// A terminal shows a turn on the command line.
type terminal struct {
	client *client.Client
	chat   string // its path
	in     *bufio.Scanner
	out    io.Writer // written by two goroutines
}

func (t terminal) ask(ctx context.Context, text string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n, err := client.Post[int](ctx, t.client, t.chat+"/ask", Question{text})
	if err != nil {
		return err
	}
	printed := make(chan error)
	go func() { printed <- t.printAnswer(ctx, n) }()
	err = t.follow(ctx, n)
	if err != nil {
		cancel()
	}
	return cmp.Or(err, <-printed)
}

func (t terminal) printAnswer(ctx context.Context, n int) error {
	defer fmt.Fprintln(t.out)
	for chunk, err := range client.Read[string](ctx, t.client, fmt.Sprint(t.chat, "/turns/", n, "/tokens"), 0) {
		if err != nil {
			return err
		}
		if chunk.Reset {
			fmt.Fprintln(t.out, " [starting again]")
		}
		fmt.Fprint(t.out, printable(chunk.Value))
	}
	return nil
}

// follow asks the user about each proposal, until the nth turn has ended.
func (t terminal) follow(ctx context.Context, n int) error {
	for u, err := range client.Watch[Chat](ctx, t.client, t.chat) {
		if err != nil {
			return err
		}
		if len(u.Value.Turns) < n {
			return errDeleted
		}
		switch turn := u.Value.Turns[n-1]; {
		case turn.Status == workflow.Succeeded:
			return nil
		case turn.Status.Finished():
			return fmt.Errorf("turn %d: %s", n, turn.Status)
		case turn.Proposal != nil:
			err = t.decide(ctx, *turn.Proposal)
		}
		if err != nil && !errors.Is(err, errNoProposal) { // another client may have decided
			return err
		}
	}
	return ctx.Err()
}

func (t terminal) decide(ctx context.Context, p Proposal) error {
	fmt.Fprintf(t.out, "Replace the team's note with %q? [y/N] ", p.Note)
	t.in.Scan() // the end of the input declines
	approved := strings.EqualFold(strings.TrimSpace(t.in.Text()), "y")
	_, err := client.Post[struct{}](ctx, t.client, t.chat+"/decide", Decision{p.ID, approved})
	return err
}

// printable keeps a text from controlling the terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}
