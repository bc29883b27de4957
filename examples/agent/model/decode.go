package model

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
)

// The limits of one reply.
const (
	maxTokens    = 2000
	maxBytes     = 16 << 10 // of its text and tool calls
	maxToolCalls = 8
	maxResponse  = 8 << 20
)

// A chunk is the data of one server-sent event.
type chunk struct {
	Choices []choice `json:"choices"`
	Usage   usage    `json:"usage,omitzero"`
	Error   any      `json:"error,omitempty"`
}

type usage struct {
	Tokens int `json:"total_tokens"`
}

type choice struct {
	Delta delta `json:"delta"`
}

type delta struct {
	Content   string      `json:"content,omitempty"`
	ToolCalls []callDelta `json:"tool_calls,omitempty"`
}

type callDelta struct {
	Index int `json:"index"`
	ToolCall
}

// decode reads a response up to its [DONE]. Each event has one line of data.
func decode(body io.Reader, write func(string) error) (Reply, error) {
	reply := Reply{Message: Message{Role: "assistant"}}
	lines := bufio.NewScanner(io.LimitReader(body, maxResponse))
	for lines.Scan() {
		data, ok := strings.CutPrefix(lines.Text(), "data:")
		data = strings.TrimSpace(data)
		if !ok || data == "" {
			continue
		}
		if data == "[DONE]" {
			dropInvalidArguments(reply.Message.ToolCalls)
			return reply, nil
		}
		text, err := reply.add(data)
		if err == nil && text != "" {
			err = write(text)
		}
		if err != nil {
			return Reply{}, err
		}
	}
	return Reply{}, fmt.Errorf("model: read the reply: %w", cmp.Or(lines.Err(), io.ErrUnexpectedEOF))
}

// add merges a chunk into the reply, and returns the chunk's text.
func (r *Reply) add(data string) (string, error) {
	var c chunk
	if err := json.Unmarshal([]byte(data), &c); err != nil {
		return "", fmt.Errorf("model: decode a chunk: %w", err)
	}
	if c.Error != nil {
		return "", fmt.Errorf("model: %.300q", data)
	}
	r.Tokens = max(r.Tokens, c.Usage.Tokens)
	if len(c.Choices) == 0 {
		return "", nil
	}
	m, d := &r.Message, c.Choices[0].Delta
	m.Content += d.Content
	for _, part := range d.ToolCalls {
		if part.Index < 0 || part.Index > len(m.ToolCalls) || part.Index >= maxToolCalls {
			return "", fmt.Errorf("%w: a tool call has the index %d", ErrPermanent, part.Index)
		}
		if part.Index == len(m.ToolCalls) {
			m.ToolCalls = append(m.ToolCalls, ToolCall{Type: "function"})
		}
		call := &m.ToolCalls[part.Index]
		call.ID = cmp.Or(call.ID, part.ID)
		call.Function.Name = cmp.Or(call.Function.Name, part.Function.Name)
		call.Function.Arguments += part.Function.Arguments
	}
	if m.size() > maxBytes {
		return "", fmt.Errorf("%w: the reply has more than %d bytes", ErrPermanent, maxBytes)
	}
	return d.Content, nil
}

// dropInvalidArguments repairs a call that was cut off. llama.cpp refuses a conversation that has one.
func dropInvalidArguments(calls []ToolCall) {
	for i, call := range calls {
		if !json.Valid([]byte(call.Function.Arguments)) {
			calls[i].Function.Arguments = "{}"
		}
	}
}

func (m Message) size() int {
	n := len(m.Content)
	for _, call := range m.ToolCalls {
		n += len(call.ID) + len(call.Function.Name) + len(call.Function.Arguments)
	}
	return n
}
