package main

import (
	"errors"
	"fmt"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/workflow"
)

// A Chat is one user's conversation. Its ID is TENANT/USER/NUMBER. Only its last turn can be running.
//
// No method returns text: replies are stored for retries, and outlive the chat. A view's are not stored.
type Chat struct {
	Turns []Turn `json:"turns,omitempty"`
}

// A Turn is a question and what became of it.
type Turn struct {
	Question string          `json:"question"`
	Answer   string          `json:"answer"`
	Status   workflow.Status `json:"status"` // running, succeeded, cancelled or failed
	Proposal *Proposal       `json:"proposal,omitempty"`
}

// A Question starts a turn.
type Question struct {
	Text string `json:"text" jsonschema:"minLength=1,maxLength=2000"`
}

// A Proposal is a note that waits for the user's approval.
type Proposal struct {
	ID   string `json:"id"`
	Note string `json:"note"`
}

// A Decision names its proposal, so that a second click cannot approve the next one.
type Decision struct {
	Proposal string `json:"proposal"`
	Approved bool   `json:"approved"`
}

const maxTurns = 40 // the longest questions and answers then fit a state of 1 MiB

const (
	errBusy       = entity.Error("the last turn is still running")
	errChatFull   = entity.Error("this chat is full: use another")
	errNoProposal = entity.Error("that proposal is not open")
)

// The chat's operations.
var (
	Chats   = entity.Stored[Chat]("chat", entity.Purge())
	Ask     = entity.Method(Chats, "ask", (*Chat).ask)
	Propose = entity.Method(Chats, "propose", (*Chat).propose)
	Decide  = entity.Method(Chats, "decide", (*Chat).decide)
	Stop    = entity.Method(Chats, "stop", (*Chat).stop)
	Ended   = entity.Method(Chats, "ended", (*Chat).ended)
	Erase   = entity.Method(Chats, "erase", (*Chat).erase)
	History = entity.View(Chats, "history", func(chat *Chat, _ entity.None) (Chat, error) { return *chat, nil })
)

// turnID names the run of a chat's nth turn, from 1.
func turnID(chat string, n int) string { return fmt.Sprint(chat, "/", n) }

func (chat *Chat) last() *Turn { return &chat.Turns[len(chat.Turns)-1] }

func (chat *Chat) busy() bool { return len(chat.Turns) > 0 && chat.last().Status == workflow.Running }

// ask starts a turn, and returns its number.
func (chat *Chat) ask(c entity.Ctx, q Question) (int, error) {
	user, ok := entity.Caller[User](c)
	switch {
	case !ok:
		return 0, entity.ErrNoCaller
	case chat.busy():
		return 0, errBusy
	case len(chat.Turns) >= maxTurns:
		return 0, errChatFull
	}
	if _, err := Admit(entity.Repeatable(c), Tenants, user.Tenant, c.ID()); err != nil {
		return 0, err
	}
	if len(chat.Turns) == 0 {
		if err := Opened.Send(c, Tenants, user.Tenant, c.ID()); err != nil {
			return 0, err
		}
	}
	prompt := Prompt{user, c.ID(), conversation(chat.Turns, q.Text)}
	chat.Turns = append(chat.Turns, Turn{Question: q.Text, Status: workflow.Running})
	_, err := workflow.Request(c, Turns, turnID(c.ID(), len(chat.Turns)), prompt, Ended)
	return len(chat.Turns), err
}

func (chat *Chat) propose(_ entity.Ctx, p Proposal) (none entity.None, _ error) {
	if chat.busy() {
		chat.last().Proposal = &p
	}
	return none, nil
}

func (chat *Chat) decide(c entity.Ctx, d Decision) (none entity.None, _ error) {
	if !chat.busy() || chat.last().Proposal == nil || chat.last().Proposal.ID != d.Proposal {
		return none, errNoProposal
	}
	chat.last().Proposal = nil
	return none, Approved.Send(c, Turns, turnID(c.ID(), len(chat.Turns)), d.Approved)
}

func (chat *Chat) stop(c entity.Ctx, none entity.None) (entity.None, error) {
	if !chat.busy() {
		return none, nil
	}
	return none, Turns.On(c).Cancel(c, turnID(c.ID(), len(chat.Turns)))
}

func (chat *Chat) ended(_ entity.Ctx, r entity.Result[string]) (none entity.None, _ error) {
	turn := chat.last()
	turn.Answer, turn.Proposal = r.Value, nil
	switch {
	case r.Err == nil:
		turn.Status = workflow.Succeeded
	case errors.Is(r.Err, workflow.ErrCancelled):
		turn.Status = workflow.Cancelled
	default:
		turn.Status = workflow.Failed
	}
	return none, nil
}

func (*Chat) erase(c entity.Ctx, none entity.None) (entity.None, error) {
	c.Delete()
	return none, nil
}
