// Package model speaks the streaming chat completions protocol. It does not depend on Troupe.
package model

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// ErrPermanent marks an error that a retry would repeat.
var ErrPermanent = errors.New("model: permanent failure")

// A Request is a conversation for the model to continue.
type Request struct {
	User     string          `json:"user"`
	Messages []Message       `json:"messages"`
	Tools    json.RawMessage `json:"tools,omitempty"`
}

// A Message has the role "user", "assistant" or "tool".
type Message struct {
	Role       string     `json:"role"`
	Content    string     `json:"content"`
	ToolCalls  []ToolCall `json:"tool_calls,omitempty"`
	ToolCallID string     `json:"tool_call_id,omitempty"`
}

// A ToolCall asks for a message with its ID and the function's result.
type ToolCall struct {
	ID       string   `json:"id"`
	Type     string   `json:"type"`
	Function Function `json:"function"`
}

// A Function names a tool. Its arguments are JSON, but need not match the tool's schema.
type Function struct {
	Name      string `json:"name"`
	Arguments string `json:"arguments"`
}

// A Reply is the model's whole message.
type Reply struct {
	Message Message
	Tokens  int // of the request and the reply
}

// A Client calls the API under URL. The model's Name and the bearer Key are optional.
type Client struct{ URL, Name, Key string }

// Complete makes one call, and passes each piece of the reply's text to write. Give ctx a deadline.
func (c Client) Complete(ctx context.Context, r Request, write func(context.Context, string) error) (Reply, error) {
	body, err := json.Marshal(struct {
		Request
		Model     string          `json:"model,omitempty"`
		MaxTokens int             `json:"max_tokens"`
		Stream    bool            `json:"stream"`
		Options   map[string]bool `json:"stream_options"`
	}{r, c.Name, maxTokens, true, map[string]bool{"include_usage": true}})
	if err != nil {
		return Reply{}, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(c.URL, "/")+"/chat/completions", bytes.NewReader(body))
	if err != nil {
		return Reply{}, err
	}
	request.Header.Set("Content-Type", "application/json")
	if c.Key != "" {
		request.Header.Set("Authorization", "Bearer "+c.Key)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return Reply{}, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return Reply{}, statusError(response)
	}
	return decode(response.Body, func(text string) error { return write(ctx, text) })
}

func statusError(r *http.Response) error {
	detail, _ := io.ReadAll(io.LimitReader(r.Body, 300)) // the status is enough
	if r.StatusCode >= http.StatusInternalServerError || r.StatusCode == http.StatusTooManyRequests || r.StatusCode == http.StatusRequestTimeout {
		return fmt.Errorf("model: status %d: %q", r.StatusCode, detail)
	}
	return fmt.Errorf("%w: status %d: %q", ErrPermanent, r.StatusCode, detail)
}
