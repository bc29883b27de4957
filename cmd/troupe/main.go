// Command troupe inspects and operates a cluster through the management API of any of its nodes.
// Run "troupe help" for its commands and exit codes.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-go/troupe/store/dsn"
)

const help = `Inspect and operate a Troupe cluster through the management port of any node.

Changes and stored data need the management token, in TROUPE_TOKEN or --token-file.
A node may require it for reading too.

Exit codes:
  0  success
  1  the request failed or was not confirmed
  2  wrong usage
  3  "why" found a problem
  4  the token is missing or wrong, the node is read-only, or it does not allow calls or repairs
  5  timeout; an operation that has begun continues
  6  "call" was rejected by the method
  7  "call" was not handled, and can be repeated
  8  "call" or a repair has an unknown outcome: it may have taken effect, or still may`

const (
	exitFailure = 1 + iota
	exitUsage
	exitProblem
	exitDenied
	exitTimeout
	exitRejected
	exitNotHandled
	exitUnknown
)

// An exitError is an error with its exit code.
type exitError struct {
	error
	code int
}

func fail(code int, format string, args ...any) error {
	return exitError{fmt.Errorf(format, args...), code}
}

// An app is what all commands share.
type app struct {
	client
	terminal
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, http.DefaultTransport, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, transport http.RoundTripper, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &app{client{transport: transport}, terminal{stdin: stdin, stdout: stdout, stderr: stderr}}
	root := &cobra.Command{Use: "troupe", Long: help, SilenceErrors: true, SilenceUsage: true}
	flags := root.PersistentFlags()
	flags.StringVar(&a.addr, "addr", cmp.Or(os.Getenv("TROUPE_ADDR"), "127.0.0.1:8551"), "management `address` or URL of a node; also TROUPE_ADDR")
	flags.StringVar(&a.tokenFile, "token-file", "", "`file` that holds the management token")
	flags.DurationVar(&a.timeout, "timeout", 2*time.Minute, "how long to wait for an operation")
	flags.BoolVar(&a.json, "json", false, "print JSON")
	flags.BoolVarP(&a.yes, "yes", "y", false, "do not ask for confirmation")
	root.AddCommand(membersCommand(a), shardsCommand(a), whyCommand(a), watchCommand(a), moveCommand(a),
		entitiesCommand(a), journalCommand(a), deadLettersCommand(a), remindersCommand(a), projectionsCommand(a), migrateCommand(a),
		workflowsCommand(a), limitsCommand(a), callCommand(a), versionCommand(a))
	root.AddCommand(reshardCommand(a), copyCommand(a), indexesCommand(a), stateCommand(a), tasksCommand(a), endAttemptsCommand(a), acceptCommand(a))
	for _, op := range memberOperations {
		root.AddCommand(memberCommand(a, op))
	}
	root.PersistentPreRunE = func(*cobra.Command, []string) error {
		if a.timeout <= 0 {
			return fmt.Errorf("--timeout must be positive, not %v", a.timeout)
		}
		return nil
	}
	root.SetArgs(protectNumbers(root, args))
	root.SetOut(stdout)
	root.SetErr(stderr)
	requireShell(root)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return 0
	}
	if exit, ok := errors.AsType[exitError](err); ok {
		text := err.Error()
		if exit.code == exitUsage { // it may quote an argument
			text = dsn.Mask(text)
		}
		a.note("troupe: %s", oneLine(text))
		return exit.code
	}
	a.note("troupe: %s", dsn.Mask(strings.Join(strings.Fields(err.Error()), " ")))
	a.note("Usage: %s (see --help)", cmd.UseLine())
	return exitUsage
}

// requireShell makes "completion" fail for an unknown shell. By default it prints its help to
// stdout and succeeds, and a user's redirection would install that as the script.
func requireShell(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		if cmd.Name() == "completion" {
			cmd.Args = cobra.ArbitraryArgs
			cmd.RunE = func(*cobra.Command, []string) error { return errors.New("name a shell: bash, fish, powershell or zsh") }
		}
	}
}

// command builds a subcommand. Each completer suggests the argument at its position.
func command(use, short string, check cobra.PositionalArgs, do func(context.Context, []string) error, completers ...completer) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: check,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch err := do(cmd.Context(), args); {
			case err == nil, errors.As(err, new(exitError)):
				return err
			case errors.Is(err, context.DeadlineExceeded):
				return exitError{err, exitTimeout}
			default:
				return exitError{err, exitFailure}
			}
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) (words []string, _ cobra.ShellCompDirective) {
			ctx, cancel := context.WithTimeout(cmd.Context(), 3*time.Second)
			defer cancel()
			if i := len(args); i < len(completers) && completers[i] != nil {
				for _, word := range completers[i](ctx) {
					words = append(words, escape(word))
				}
			}
			return words, cobra.ShellCompDirectiveNoFileComp
		},
	}
}

// A completer suggests values for an argument, or none if the node does not answer.
type completer func(context.Context) []string

func (a *app) nodeNames(ctx context.Context) []string {
	o, _ := a.overview(ctx)
	return addresses(o)
}

func (a *app) typeNames(ctx context.Context) []string {
	o, _ := a.overview(ctx)
	return types(o)
}

func (a *app) projectionNames(ctx context.Context) (names []string) {
	o, _ := a.overview(ctx)
	for _, p := range o.Projections {
		names = append(names, p.Name)
	}
	return names
}
