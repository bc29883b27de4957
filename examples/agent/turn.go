package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/examples/agent/model"
	"github.com/troupe-go/troupe/workflow"
)

// The workflow of a turn, and what its steps share across the cluster.
var (
	Turns      = workflow.New("turn", answer, workflow.Deadline(time.Hour))
	ModelCalls = entity.NewLimit("model", entity.PerKey(5), entity.Rate(10, time.Second))
	Tokens     = entity.NewStream[string]("tokens")
)

// A Prompt is the input of a turn.
type Prompt struct {
	User     User
	Chat     string
	Messages []model.Message
}

const maxRounds = 5

// answer calls the model, and the tools that it asks for, until it replies with text alone.
func answer(w workflow.Ctx, p Prompt) (string, error) {
	tokens := 0
	w.Finally("bill", func(w workflow.Ctx) error { return addUsage(w, p.User, tokens) })
	for round := range maxRounds {
		reply, err := workflow.Step(w, fmt.Sprint("model ", round), p.callModel,
			ModelCalls.For(p.User.Tenant), entity.Interruptible(), entity.Attempts(5), entity.Timeout(5*time.Minute))
		if err != nil {
			return "", err
		}
		tokens += reply.Tokens
		if len(reply.Message.ToolCalls) == 0 {
			return reply.Message.Content, nil
		}
		p.Messages = append(p.Messages, reply.Message)
		for i, call := range reply.Message.ToolCalls {
			result, err := useTool(w, fmt.Sprint("tool ", round, ".", i), p, call.Function)
			if err != nil {
				return "", err
			}
			p.Messages = append(p.Messages, model.Message{Role: "tool", ToolCallID: call.ID, Content: result})
		}
	}
	return "", entity.Error("the model keeps calling tools")
}

func (p Prompt) callModel(ctx context.Context) (model.Reply, error) {
	request := model.Request{User: p.User.Tenant, Messages: p.Messages, Tools: tools}
	reply, err := entity.Get[model.Client](ctx).Complete(ctx, request, Tokens.Write)
	if errors.Is(err, model.ErrPermanent) {
		return reply, entity.Permanent(err)
	}
	return reply, err
}

// conversation returns what the model sees: the turns that have an answer, and the new question.
func conversation(turns []Turn, question string) (messages []model.Message) {
	for _, t := range turns {
		if t.Status == workflow.Succeeded {
			messages = append(messages, model.Message{Role: "user", Content: t.Question}, model.Message{Role: "assistant", Content: t.Answer})
		}
	}
	return append(messages, model.Message{Role: "user", Content: question})
}
