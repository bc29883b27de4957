package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/operations/adminjson"
)

const callHelp = `Call a method or a view of an entity, and print its result as JSON.

JSON is the argument; "-" reads it from standard input. The call needs the token,
and the node must run with -manage-allow-calls (or manage.Options.AllowCalls).`

// numberMark precedes a negative number, so that it is not parsed as a flag. No real argument has it.
const numberMark = "\x00"

// protectNumbers marks the negative numbers in the command line of "call" and "workflows start".
func protectNumbers(root *cobra.Command, args []string) []string {
	marked := slices.Clone(args)
	for i, arg := range args {
		if strings.HasPrefix(arg, "-") && json.Valid([]byte(arg)) {
			marked[i] = numberMark + arg
		}
	}
	if cmd, _, err := root.Find(marked); err == nil && slices.Contains([]string{"call", "start", "signal"}, cmd.Name()) {
		return marked
	}
	return args
}

// restoreNumbers removes the marks that protectNumbers has added.
func restoreNumbers(args []string) {
	for i := range args {
		args[i] = strings.TrimPrefix(args[i], numberMark)
	}
}

func callCommand(a *app) *cobra.Command {
	c := &caller{app: a}
	var cmd *cobra.Command
	cmd = command("call TYPE ID METHOD [JSON]", "Call a method or a view of an entity", cobra.RangeArgs(3, 4), func(ctx context.Context, args []string) error {
		restoreNumbers(args)
		if c.key = strings.TrimPrefix(c.key, numberMark); c.key == "" && cmd.Flags().Changed("key") {
			return fail(exitUsage, "--key is empty")
		}
		c.as = strings.TrimPrefix(c.as, numberMark)
		if c.as == "" && cmd.Flags().Changed("caller") {
			return fail(exitUsage, "--caller is empty")
		}
		return c.call(ctx, args)
	}, a.typeNames)
	cmd.Long = callHelp
	cmd.Flags().StringVar(&c.key, "key", "", "idempotency `key`: a durable entity answers a repeat without running it")
	cmd.Flags().BoolVar(&c.watch, "watch", false, "print a view's result at each change, until interrupted")
	cmd.Flags().StringVar(&c.as, "caller", "", "call on behalf of this `name`, which manage.Options.Caller looks up")
	cmd.MarkFlagsMutuallyExclusive("key", "watch")
	return cmd
}

// A caller makes one call.
type caller struct {
	*app
	key    string
	as     string // the name of its caller, or empty
	watch  bool
	starts bool // a run, which has no result yet and needs no key
}

// callGrace is how much longer than the node the CLI waits, so that the node can name the outcome.
const callGrace = 5 * time.Second

func (c *caller) call(ctx context.Context, args []string) error {
	argument, err := c.argument(args[3:])
	if err != nil {
		return err
	}
	token, err := c.token()
	if err != nil {
		return err
	}
	query := url.Values{
		"type": {args[0]}, "id": {args[1]}, "method": {args[2]}, "key": {c.key}, "timeout": {c.timeout.String()}, "watch": {fmt.Sprint(c.watch)},
	}
	path := "/call?"
	if c.as != "" {
		path, query["caller"] = "/call/as?", []string{c.as}
	}
	limited, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(c.timeout+callGrace, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	var connected atomic.Bool
	limited = httptrace.WithClientTrace(limited, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	req, err := c.request(limited, http.MethodPost, path+query.Encode(), token, argument)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.transport.RoundTrip(req)
	if err != nil && !connected.Load() {
		return c.report(failedCall(entity.NotHandled, "no connection to %s (set --addr to a management port): %v", req.URL.Host, err))
	} else if err != nil {
		return c.report(failedCall(entity.Unknown, "no answer from %s: %v", req.URL.Host, err))
	}
	defer resp.Body.Close()
	if c.watch && resp.StatusCode == http.StatusOK {
		return c.follow(ctx, idleReader{resp.Body, timer})
	}
	return c.answer(resp)
}

func (c *caller) argument(args []string) (string, error) {
	if len(args) == 0 || args[0] != "-" {
		return strings.Join(args, ""), nil
	}
	data, err := io.ReadAll(io.LimitReader(c.stdin, adminjson.MaxCallBody+1))
	if err == nil && len(data) > adminjson.MaxCallBody {
		return "", fail(exitUsage, "the argument is larger than 1 MiB")
	}
	return string(data), err
}

func failedCall(o entity.Outcome, format string, args ...any) adminjson.CallResult {
	return adminjson.CallResult{Outcome: o.String(), Message: fmt.Sprintf(format, args...)}
}

func (c *caller) answer(resp *http.Response) error {
	var r adminjson.CallResult
	err := json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(&r)
	switch status, ours := resp.StatusCode, err == nil && r.Outcome != ""; {
	case status == http.StatusUnauthorized:
		return errUnauthorized
	case status == http.StatusForbidden:
		return fail(exitDenied, "%s", cmp.Or(r.Message, "the node is read-only: start it with a management token"))
	case ours && (status == http.StatusBadRequest || status == http.StatusRequestEntityTooLarge):
		return fail(exitUsage, "%s", r.Message)
	case ours:
	case status >= 300 && status < 500:
		r = failedCall(entity.NotHandled, "%s: check that --addr is the management port and base path of a node", resp.Status)
	default: // a proxy's error, or a response that was cut off
		r = failedCall(entity.Unknown, "the response (%s) has no result", resp.Status)
	}
	return c.report(r)
}

// report prints a result, and returns the error for its outcome.
func (c *caller) report(r adminjson.CallResult) error {
	var printed error
	if c.json {
		printed = c.printJSON(r)
	} else if r.Result != nil && !c.starts {
		printed = c.printJSON(r.Result)
	}
	switch r.Outcome {
	case entity.Succeeded.String():
		if printed != nil {
			return fmt.Errorf("the call has succeeded, but its result was not printed: %w", printed)
		}
		return nil
	case entity.Rejected.String():
		return fail(exitRejected, "rejected: %s", r.Message)
	case entity.NotHandled.String():
		return fail(exitNotHandled, "not handled, so it is safe to repeat: %s", r.Message)
	}
	advice := "without --key, a repeat could run it twice"
	if c.key != "" {
		advice = "repeat it with the same --key"
	} else if c.starts {
		advice = "repeat it with the same ID and input"
	}
	return fail(exitUnknown, "outcome unknown, so the call may have taken effect or still may (%s): %s", advice, r.Message)
}

// silenceLimit is how long a watch may be without data. The node sends an empty line every 10 s.
const silenceLimit = 35 * time.Second

// An idleReader runs a timer during each read.
type idleReader struct {
	io.Reader
	timer *time.Timer
}

func (r idleReader) Read(p []byte) (int, error) {
	r.timer.Reset(silenceLimit)
	defer r.timer.Stop()
	return r.Reader.Read(p)
}

// follow prints the updates of a watch until ctx ends.
func (c *caller) follow(ctx context.Context, body io.Reader) error {
	for lines := json.NewDecoder(body); ; {
		var r adminjson.CallResult
		err := lines.Decode(&r)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, io.EOF):
			return errors.New("the node has ended the watch")
		case err != nil:
			return fail(exitFailure, "the watch has ended: %v", err)
		case r.Outcome != entity.Succeeded.String() && r.Outcome != entity.Rejected.String():
			return errors.New("the watch has ended: " + r.Message)
		case c.json:
			err = c.printJSON(r)
		case r.Deleted:
			c.note("the entity was deleted")
		case r.Result == nil:
			c.note("rejected: %s", r.Message)
		default:
			err = c.printJSON(r.Result)
		}
		if err != nil {
			return err
		}
	}
}
