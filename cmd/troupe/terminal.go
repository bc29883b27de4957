package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"unicode"
)

// A terminal prints results to stdout, and progress and questions to stderr. It escapes all text.
type terminal struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	json, yes      bool
}

// escape replaces characters that control a terminal or reorder text by their JSON escapes.
func escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// oneLine joins the lines of an error, whose line breaks would otherwise be printed as escapes.
func oneLine(text string) string {
	var b strings.Builder
	var separator string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		b.WriteString(separator + line)
		separator = "; "
		if strings.HasSuffix(line, ":") {
			separator = " "
		}
	}
	return b.String()
}

func (t *terminal) line(format string, args ...any) {
	fmt.Fprintln(t.stdout, escape(fmt.Sprintf(format, args...)))
}

func (t *terminal) note(format string, args ...any) {
	fmt.Fprintln(t.stderr, escape(fmt.Sprintf(format, args...)))
}

// printJSON prints v on one line.
func (t *terminal) printJSON(v any) error {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return err
	}
	_, err := fmt.Fprintln(t.stdout, escape(strings.TrimSpace(b.String())))
	return err
}

// result prints v with --json, and otherwise text.
func (t *terminal) result(v any, text string) error {
	if t.json {
		return t.printJSON(v)
	}
	_, err := fmt.Fprintln(t.stdout, escape(text))
	return err
}

func (t *terminal) done(text string) error { return t.result(message{text}, text) }

// table prints rows under the words of header, or as a JSON array.
func table[T any](t *terminal, rows []T, header string, cells func(T) []any) error {
	if t.json {
		return t.printJSON(append([]T{}, rows...))
	}
	w := tabwriter.NewWriter(t.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, strings.ReplaceAll(header, " ", "\t"))
	for _, row := range rows {
		var texts []string
		for _, cell := range cells(row) {
			texts = append(texts, escape(fmt.Sprint(cell)))
		}
		fmt.Fprintln(w, strings.Join(texts, "\t"))
	}
	return w.Flush()
}

// confirm asks before an action that has a warning.
func (t *terminal) confirm(ctx context.Context, action, warning string) error {
	if t.yes || warning == "" {
		return nil
	}
	if word := t.ask(ctx, fmt.Sprintf("%s\nReally %s? [y/N] ", warning, escape(action))); word == "y" || word == "yes" {
		return nil
	}
	return errors.New("not confirmed, so nothing was changed; scripts can pass --yes")
}

// ask returns the next line in lower case. After "" it must not be called again.
func (t *terminal) ask(ctx context.Context, prompt string) string {
	fmt.Fprint(t.stderr, prompt)
	lines, answer := bufio.NewReader(t.stdin), make(chan string, 1)
	t.stdin = lines // it may have read ahead
	go func() {
		line, _ := lines.ReadSlice('\n') // the input may end without a newline
		answer <- strings.ToLower(strings.TrimSpace(string(line)))
	}()
	select {
	case word := <-answer:
		return word
	case <-ctx.Done():
		return ""
	}
}
