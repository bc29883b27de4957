package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/internal/basics/sorting"
	"github.com/troupe-go/troupe/internal/basics/textfile"
	"github.com/troupe-go/troupe/internal/operations/console"
	"github.com/troupe-go/troupe/internal/operations/statepatch"
	"github.com/troupe-go/troupe/internal/operations/strictjson"
)

func stateCommand(a *app) *cobra.Command {
	cmd := command("state", "Read, repair or erase the state of entities", cobra.NoArgs, func(context.Context, []string) error {
		return fail(exitUsage, "name a command: show, get, set, patch, restore or erase")
	})
	cmd.Long = cmd.Short + ".\n\nAll need the token. Changes need a node with -manage-allow-repairs (or manage.Options.AllowRepairs)."
	cmd.AddCommand(showStateCommand(a), patchStateCommand(a), getStateCommand(a), setStateCommand(a), restoreCommand(a), eraseCommand(a))
	return cmd
}

func getStateCommand(a *app) (cmd *cobra.Command) {
	var seq string
	cmd = command("get TYPE ID", "Print an entity's sequence number and state as JSON", cobra.ExactArgs(2), func(ctx context.Context, args []string) error {
		query := url.Values{"type": {args[0]}, "id": {args[1]}}
		if cmd.Flags().Changed("seq") {
			query.Set("seq", seq)
		}
		doc, err := readState(ctx, a, query)
		if err == nil {
			err = a.printJSON(doc)
		}
		if err == nil && doc.State == nil {
			err = errors.New(cmp.Or(doc.Error, noState))
		}
		return err
	}, a.typeNames)
	cmd.Flags().StringVar(&seq, "seq", "", "the state at this sequence `number`, for an event-sourced type")
	return cmd
}

func setStateCommand(a *app) *cobra.Command {
	return command("set TYPE ID FILE", `Replace a state by the edited output of "get"; FILE may be -`, cobra.ExactArgs(3), func(ctx context.Context, args []string) error {
		text, err := readInput(a, args[2])
		if err != nil {
			return err
		}
		doc, err := console.ParseState([]byte(text))
		if err != nil || doc.DryRun {
			return fail(exitUsage, "%s: %w", args[2], cmp.Or(err, errors.New("remove dryRun; to see only the difference, answer no")))
		}
		return repairs{app: a, typ: args[0], source: func(context.Context, string) (console.State, error) { return doc, nil }}.run(ctx, args[1:2])
	}, a.typeNames)
}

func patchStateCommand(a *app) *cobra.Command {
	return command("patch TYPE ID JSON", "Change some fields of a state, even while others change; JSON may be -", cobra.ExactArgs(3), func(ctx context.Context, args []string) (err error) {
		patch := args[2]
		if patch == "-" {
			patch, err = readInput(a, patch)
		}
		var fields map[string]any
		if err := cmp.Or(err, strictjson.Decode([]byte(patch), &fields)); err != nil || len(fields) == 0 {
			return fail(exitUsage, `the patch must be an object such as {"Field":1}: %w`, cmp.Or(err, errors.New("it has no field")))
		}
		doc, err := readState(ctx, a, url.Values{"type": {args[0]}, "id": {args[1]}})
		if err != nil || doc.State == nil {
			return cmp.Or(err, errors.New(cmp.Or(doc.Error, noState)))
		}
		const spelling = `spell the names as "troupe state get" prints them, in the same upper and lower case`
		if path := statepatch.MissingRemoval("state", doc.State, []byte(patch)); path != "" {
			return fmt.Errorf("%s does not exist, so null cannot clear it; %s", path, spelling)
		}
		doc = console.State{Base: doc.State, State: statepatch.Overlay(doc.State, []byte(patch))}
		err = repairs{app: a, typ: args[0], source: func(context.Context, string) (console.State, error) { return doc, nil }}.run(ctx, args[1:2])
		if err != nil && strings.Contains(err.Error(), "is repeated") { // the state has the field in another case
			return fmt.Errorf("%w; %s", err, spelling)
		}
		return err
	}, a.typeNames)
}

func eraseCommand(a *app) *cobra.Command {
	var ignoreNotFound bool
	cmd := commandForIDs(a, "erase", "Delete entities with their tasks, messages and dead letters, even if they are unreadable", func(ctx context.Context, typ string, ids []string) error {
		return repairs{app: a, typ: typ, ignoreNotFound: ignoreNotFound}.run(ctx, ids)
	})
	cmd.Flags().BoolVar(&ignoreNotFound, "ignore-not-found", false, "succeed for an ID under which nothing is stored, even a mistyped one")
	return cmd
}

// commandForIDs builds a command that takes a type, and IDs as arguments or in a file.
func commandForIDs(a *app, name, short string, do func(ctx context.Context, typ string, ids []string) error) *cobra.Command {
	var file string
	cmd := command(name+" TYPE [ID...]", short, cobra.MinimumNArgs(1), func(ctx context.Context, args []string) error {
		ids := args[1:]
		if file != "" {
			listed, plain, err := readIDs(a, file)
			if err == nil && name == "erase" { // the IDs of a restore need not be in use
				err = refuseRows(ctx, a, args[0], file, plain)
			}
			if err != nil {
				return err
			}
			ids = append(ids, listed...)
		}
		if len(ids) == 0 {
			return fail(exitUsage, "name at least one ID, as an argument or in the file of --ids")
		}
		sorting.Ascending(ids)
		return do(ctx, args[0], slices.Compact(ids))
	}, a.typeNames)
	cmd.Flags().StringVar(&file, "ids", "", "`file` with one ID a line, plain or as a JSON string; - for standard input")
	return cmd
}

// readIDs returns the IDs in a file, and those of them that are not quoted.
func readIDs(a *app, file string) (ids, plain []string, _ error) {
	text, err := readInput(a, file)
	if form := otherFormat(text); form != "" {
		return nil, nil, notIDs(file, form)
	}
	for i, id := range strings.Split(text, "\n") {
		switch trimmed := strings.TrimSpace(id); {
		case trimmed == "":
			continue
		case trimmed[0] == '"':
			err = strictjson.Decode([]byte(trimmed), &id)
		case trimmed != id || escape(id) != id || !utf8.ValidString(id):
			err = errors.New("it has surrounding space, a control character or invalid UTF-8; correct it, or quote the ID as JSON")
		default:
			plain = append(plain, id)
		}
		if err != nil {
			return nil, nil, fail(exitUsage, "%s, line %d: %w", file, i+1, err)
		}
		ids = append(ids, id)
	}
	return ids, plain, err
}

func notIDs(file, cause string) error {
	return fail(exitUsage, "%s is not a list of IDs: %s. Give one ID a line; if these are the IDs, quote each as a JSON string", file, cause)
}

// columnSeparator matches what may stand between the columns of a row, but also within an ID such as "auth0|17".
var columnSeparator = regexp.MustCompile(`[|│:,;'‘’“”\pZ]+`)

// refuseRows returns an error if a line is no ID in use, but one of its columns is, and would be left out.
// A line of the same form as a listed ID in use is no row, such as "bob:cart" beside "ann:cart".
func refuseRows(ctx context.Context, a *app, typ, file string, lines []string) error {
	const maxColumns = 16
	var failure error
	inUse := func(id string) bool {
		var doc console.State
		if failure == nil {
			doc, failure = readState(ctx, a, url.Values{"type": {typ}, "id": {id}})
		}
		return failure == nil && *doc.Seq > 0
	}
	var rows []string
	usedForms := map[string]bool{}
	for _, line := range lines {
		switch {
		case !columnSeparator.MatchString(line):
		case !inUse(line):
			rows = append(rows, line)
		case !strings.Contains(line, " "):
			prefix, suffix := formsOf(line)
			usedForms[prefix], usedForms[suffix] = true, true
		}
	}
	for _, line := range rows {
		if prefix, suffix := formsOf(line); usedForms[prefix] || usedForms[suffix] {
			continue
		}
		var columns []string
		gaps := slices.Concat([][]int{{0, 0}}, columnSeparator.FindAllStringIndex(line, maxColumns), [][]int{{len(line)}})
		for i, after := range gaps {
			for _, before := range gaps[:i] { // the ID may contain separators
				columns = append(columns, line[before[1]:after[0]])
			}
		}
		sorting.Ascending(columns)
		for _, id := range slices.Compact(columns) {
			if id != "" && id != line && inUse(id) && !slices.Contains(lines, id) {
				return notIDs(file, fmt.Sprintf("the line %.80q has several columns, or other text beside the ID %.80q", line, id))
			}
		}
	}
	return failure
}

// formsOf returns a line of several columns without its last column, and without its first.
func formsOf(line string) (prefix, suffix string) {
	at := columnSeparator.FindAllStringIndex(line, -1)
	return line[:at[len(at)-1][1]], line[at[0][0]:]
}

// otherFormat describes a text that is a table or a JSON document, or returns "".
func otherFormat(text string) string {
	text = strings.TrimSpace(text)
	lines := strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
	if text == "" {
		return ""
	} else if strings.ContainsAny(text[:1], "[{") && (json.Valid([]byte(text)) || json.Valid([]byte(lines[0]))) {
		return "it has JSON arrays or objects"
	}
	for _, separator := range []string{",", ";", "\t", " | "} {
		rows := 0
		for _, line := range lines {
			if strings.Contains(strings.TrimSpace(line), separator) && !json.Valid([]byte(line)) {
				rows++
			}
		}
		if 2*rows >= len(lines) { // an export may have a title or a footer
			return fmt.Sprintf("it has several columns, separated by %q", separator)
		}
	}
	return ""
}

// readInput returns the text of a file, or for "-" of standard input.
func readInput(a *app, name string) (string, error) {
	in := a.stdin
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return "", exitError{err, exitUsage}
		}
		defer file.Close()
		in = file
	}
	data, err := io.ReadAll(io.LimitReader(in, console.MaxState+1))
	if err != nil || len(data) > console.MaxState {
		return "", exitError{cmp.Or(err, fmt.Errorf("%s is larger than 16 MiB", name)), exitUsage}
	}
	return textfile.Decode(data), nil
}
