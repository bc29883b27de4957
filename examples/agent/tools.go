package main

import (
	"encoding/json"
	"strings"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/examples/agent/model"
	"github.com/troupe-go/troupe/workflow"
)

// Approved is the user's decision on a proposal.
var Approved = workflow.NewSignal[bool]("approved")

var tools = json.RawMessage(`[
	{"type": "function", "function": {"name": "read_note", "description": "Read the team's shared note.",
		"parameters": {"type": "object", "properties": {}}}},
	{"type": "function", "function": {"name": "write_note", "description": "Replace the team's shared note.",
		"parameters": {"type": "object", "properties": {"text": {"type": "string"}}, "required": ["text"]}}}
]`)

// useTool returns the text for the model. A mistake of the model is such a text, so that it can try again.
func useTool(w workflow.Ctx, step string, p Prompt, f model.Function) (string, error) {
	switch f.Name {
	case "read_note":
		return readNote(w, step, p.User.Tenant)
	case "write_note":
		var args struct{ Text string }
		err := json.Unmarshal([]byte(f.Arguments), &args)
		if err != nil || args.Text == "" || strings.ContainsRune(args.Text, 0) { // PostgreSQL cannot store NUL
			return `Error: "text" must be a string that is not empty and has no NUL.`, nil
		}
		return writeIfApproved(w, step, p, args.Text)
	}
	return "Error: there is no such tool.", nil
}

func writeIfApproved(w workflow.Ctx, step string, p Prompt, note string) (string, error) {
	if _, err := workflow.Call(w, step+" proposal", Propose, p.Chat, Proposal{w.ID() + "/" + step, note}); err != nil {
		return "", err
	}
	approved, err := Approved.Wait(w, step+" approval", entity.Forever) // until the turn's deadline
	if err != nil {
		return "", err
	}
	if !approved {
		return "The user has declined.", nil
	}
	return "The note is saved.", writeNote(w, step, p.User.Tenant, note)
}
