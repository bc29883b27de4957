package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/troupe-go/troupe/examples/dadbot/settings"
)

const (
	demoNodes = 3
	demoUsage = `Usage: dadbot demo [-port N]

Runs three durable nodes on a temporary SQLite database, with generated traffic.

Flags:
`
	demoCommands = `Type "crash N", "restart N" (N is 0, 1 or 2) or "quit".`
)

// A demo supervises three "dadbot node" processes.
type demo struct {
	dir    string
	port   int
	out    io.Writer
	nodes  [demoNodes]*exec.Cmd // nil while stopped
	exited chan int
}

func (d *demo) chat(i int) string    { return local(d.port + i) }
func (d *demo) manage(i int) string  { return local(d.port + 10 + i) }
func (d *demo) link(i int) string    { return local(d.port + 20 + i) }
func (d *demo) logFile(i int) string { return filepath.Join(d.dir, fmt.Sprintf("node-%d.log", i)) }

func runDemo(ctx context.Context, args []string, in io.Reader, out io.Writer) (err error) {
	d := &demo{out: out, exited: make(chan int, demoNodes)}
	if err := d.parse(args); err != nil {
		return err
	}
	if !signal.Ignored(syscall.SIGHUP) { // closing the terminal must not leave nodes or files behind
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	if d.dir, err = os.MkdirTemp("", "dadbot-demo"); err != nil {
		return err
	}
	defer os.RemoveAll(d.dir)
	token := rand.Text()
	if err := os.WriteFile(filepath.Join(d.dir, "token"), []byte(token), 0o600); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	fmt.Fprintf(out, "Starting three nodes. Their database and logs are in %s until the demo ends.\n\n", d.dir)
	for i := range demoNodes {
		if err := d.start(i); err != nil {
			return err
		}
		defer d.kill(i)
	}
	if err := d.awaitReady(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	for i := range demoNodes {
		fmt.Fprintf(out, "node %d (%s)  chat http://%s/  dashboard http://%s/ui/\n", i, d.link(i), d.chat(i), d.manage(i))
		go generateTraffic(ctx, d.chat(i))
	}
	fmt.Fprintf(out, "\nFor the CLI and the dashboard's actions:\n  export TROUPE_ADDR=%s TROUPE_TOKEN=%s\n\n%s\n", d.manage(0), token, demoCommands)
	return d.interact(ctx, in)
}

func (d *demo) parse(args []string) error {
	set := settings.New("")
	set.Section("demo").IntVar(&d.port, "port", 8600, "node I uses this `port` + I for chats, + 10 + I for management and + 20 + I for links")
	rest, _, err := load(set, helpFlag(args), demoUsage, d.out)
	switch {
	case err != nil:
		return err
	case len(rest) > 0:
		return badUsage("demo takes no arguments, but got %q", rest[0])
	case d.port < 1 || d.port > 65500:
		return badUsage("-port %d: use a number from 1 to 65500", d.port)
	}
	for i := range demoNodes {
		for _, address := range []string{d.chat(i), d.manage(i), d.link(i)} {
			l, err := net.Listen("tcp", address)
			if err != nil {
				return fmt.Errorf("%w: choose another -port", err)
			}
			l.Close()
		}
	}
	return nil
}

func (d *demo) start(i int) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	log, err := os.OpenFile(d.logFile(i), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(self, "node", fmt.Sprint(i), "-durable", "-shards", "120", "-manage-token-file", "token",
		"-http", d.chat(i), "-manage", d.manage(i), "-listen", d.link(i),
		"-initial-delay", "200ms", "-gossip", "200ms", "-leader-actions", "200ms", "-join-retry", "200ms")
	cmd.Dir, cmd.Stderr = d.dir, log
	// The user's settings could point the demo at a real cluster or database.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "DADBOT_") })
	if err := cmd.Start(); err != nil {
		return err
	}
	d.nodes[i] = cmd
	go func() {
		_ = cmd.Wait() // the outcome is in cmd.ProcessState
		d.exited <- i
	}()
	return nil
}

// kill ends a node's process, if it runs, and waits for it.
func (d *demo) kill(i int) {
	for d.nodes[i] != nil {
		_ = d.nodes[i].Process.Kill() // fails only if it has exited
		d.stopped(<-d.exited)
	}
}

func (d *demo) stopped(i int) {
	fmt.Fprintf(d.out, "node %d stopped (%v)\n", i, d.nodes[i].ProcessState)
	d.nodes[i] = nil
}

func (d *demo) awaitReady(ctx context.Context) error {
	failed := func(i int) error {
		log, _ := os.ReadFile(d.logFile(i))
		return fmt.Errorf("node %d did not become ready; its log:\n%s", i, log)
	}
	deadline := time.After(time.Minute)
	for i := range demoNodes {
		for !demoRequest(ctx, "GET", d.manage(i)+"/ready", "") {
			select {
			case <-ctx.Done():
				return nil
			case <-deadline:
				return failed(i)
			case exited := <-d.exited:
				d.stopped(exited)
				return failed(exited)
			case <-time.After(100 * time.Millisecond):
			}
		}
	}
	return nil
}

// interact runs commands until "quit" or a signal. The end of the input does not stop the demo.
func (d *demo) interact(ctx context.Context, in io.Reader) error {
	lines := make(chan string)
	go func() {
		for s := bufio.NewScanner(in); s.Scan() && ctx.Err() == nil; {
			select {
			case lines <- s.Text():
			case <-ctx.Done():
			}
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return nil
		case i := <-d.exited:
			d.stopped(i)
		case line := <-lines:
			verb, number, _ := strings.Cut(strings.TrimSpace(line), " ")
			switch i := slices.Index([]string{"0", "1", "2"}, strings.TrimSpace(number)); {
			case verb == "quit":
				return nil
			case i >= 0 && verb == "crash" && d.nodes[i] == nil:
				fmt.Fprintf(d.out, "node %d is not running\n", i)
			case i >= 0 && verb == "crash":
				d.kill(i)
			case i >= 0 && verb == "restart":
				d.kill(i)
				if err := d.start(i); err != nil {
					return err
				}
				fmt.Fprintf(d.out, "node %d is starting\n", i)
			default:
				fmt.Fprintln(d.out, demoCommands)
			}
		}
	}
}
