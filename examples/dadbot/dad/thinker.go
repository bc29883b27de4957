package dad

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-go/troupe/actor"
	"github.com/troupe-go/troupe/examples/dadbot/audit"
)

const (
	generatorTimeout = time.Minute // in addition to Config.Think
	notebookTimeout  = 2 * time.Second
)

// A thinker does the slow work of one Dad beside his actor: it calls the generator and the notebook.
// He runs at most one job at a time, which owns the last four fields.
type thinker struct {
	Config
	c    *actor.Ctx[Msg]
	puns repertoire

	notebook  Notebook // may be nil
	readOnly  bool     // the notebook is not written
	notesRead bool
	lastError string // so that retries do not fill the log
}

// newThinker applies the defaults, and records the start and the stop of a Dad.
func newThinker(c *actor.Ctx[Msg], d Config) (t *thinker, err error) {
	t = &thinker{Config: d, c: c}
	t.Quiet, t.Think = cmp.Or(d.Quiet, DefaultQuiet), cmp.Or(d.Think, DefaultThink)
	if d.Generate == nil {
		t.Generate = t.puns.generator(t.Think, d.Pun)
	}
	if d.Notebook != nil {
		if t.notebook, err = d.Notebook(c); err != nil {
			return nil, fmt.Errorf("notebook of Dad for %s: %w", c.Name(), err)
		}
	}
	t.record(audit.Event{Event: audit.Entered})
	c.Cleanup(func() { t.record(audit.Event{Event: audit.Stopped}) })
	return t, nil
}

func (t *thinker) record(e audit.Event) {
	if t.Record != nil {
		e.Chat = t.c.Name()
		t.Record(e)
	}
}

// job returns a function for Ctx.Go, whose result is jokeReady, jokeFailed or interrupted.
func (t *thinker) job(about batch, lines []Line) func(context.Context) Msg {
	told, log := jokesIn(lines), t.c.Log().With("chat", t.c.Name())
	return func(ctx context.Context) Msg {
		ctx, cancel := untilHandoff(ctx, t.c)
		defer cancel()
		retryAt := time.Now().Add(t.Think)
		text, err := t.makeJoke(ctx, about, told)
		if err == nil {
			t.lastError = ""
			return jokeReady{about, text}
		}
		sleep(ctx, time.Until(retryAt)) // A generator that fails at once must not spin.
		if ctx.Err() != nil {
			return interrupted{}
		}
		if err.Error() != t.lastError {
			t.lastError = err.Error()
			log.Warn("cannot make a joke; retrying", "messages", len(about), "error", err)
		}
		return jokeFailed{about}
	}
}

// makeJoke writes to the notebook before the joke is told. A successor then does not repeat the pun,
// and a Dad who has been replaced without noticing tells nothing.
func (t *thinker) makeJoke(ctx context.Context, about batch, told []string) (string, error) {
	if t.notebook != nil && !t.notesRead {
		ctx, cancel := context.WithTimeout(ctx, notebookTimeout)
		defer cancel()
		notes, err := t.notebook.Read(ctx)
		if err != nil {
			return "", err
		}
		t.puns.skipTo(notes.Puns)
		t.notesRead = true
	}
	text, err := t.generate(ctx, about, told)
	if err != nil {
		return "", err
	}
	number := t.puns.end() // Config.Pun is called with consecutive numbers.
	if t.Pun == nil {
		number = t.puns.numberOf(text)
	}
	if t.notebook != nil && !t.readOnly {
		ctx, cancel := context.WithTimeout(ctx, notebookTimeout)
		defer cancel()
		if err := t.notebook.Write(ctx, Notes{Puns: max(t.puns.end(), number+1)}); err != nil {
			return "", err
		}
	}
	t.puns.markTold(number)
	return text, nil
}

// generate calls the generator, and abandons one that ignores its context. A panic fails the actor.
func (t *thinker) generate(ctx context.Context, about batch, told []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Think+generatorTimeout)
	defer cancel()
	var text string
	var err error
	done := make(chan any, 1)
	go func() {
		defer func() { done <- recover() }()
		text, err = t.Generate(ctx, slices.Clone(about), told)
	}()
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case panicked := <-done:
		if panicked != nil {
			panic(panicked)
		}
		return text, err
	}
}

// untilHandoff returns a context that ends when a handoff begins, which would otherwise wait for Ctx.Go.
// It derives from ctx to keep the trace of the message that started the job.
func untilHandoff(ctx context.Context, c *actor.Ctx[Msg]) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(c.UntilDrain(), cancel)
	return ctx, func() { stop(); cancel() }
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
