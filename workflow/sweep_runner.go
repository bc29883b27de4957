package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"time"

	"github.com/troupe-go/troupe/internal/basics/printable"
	"github.com/troupe-go/troupe/internal/entities/work"
)

// A pageRunner runs the attempts of one page of a sweep, and stores its checkpoints while they go on.
type pageRunner struct {
	sweep  *sweep
	m      *manager
	run    work.Run
	report sweepReport // without a change
	caller string
	age    int64 // of the run, for the queue of a limit
	secret bool  // the items may be encrypted, so errors and /why show only their numbers

	page       *sweepPage
	source     *sourceReader // nil between its calls
	results    chan itemResult
	idle       chan func()                // read by the goroutines that have finished an item
	interrupts map[int]context.CancelFunc // of the running items that can be skipped
}

type itemResult struct {
	item  storedItem
	began int64 // 0 if the page has closed before the attempt
	err   error
}

// pageAttempt returns op.prepare for the page that follows those with the given results.
func pageAttempt(f *function, s *sweep, earlier *sweepState) func(any, stepInfo, context.Context) stepFunc {
	return func(of any, step stepInfo, wanted context.Context) stepFunc {
		a := of.(*attempts)
		stored := f.h.sweeps[s.name]
		r := &pageRunner{
			sweep: s, m: a.m, run: a.run, caller: a.m.caller(f.id), age: ageOf(f.h), secret: f.def.sealer != nil,
			report:  sweepReport{Claim: a.run.Claim, Turn: f.h.start.Turn, Page: encodeEvent(&began{stepInfo: step}), Sweep: s.name},
			page:    newPage(s, stored, earlier, now()),
			results: make(chan itemResult, min(s.limit, pageItems)), idle: make(chan func()), interrupts: map[int]context.CancelFunc{},
		}
		r.page.FirstPage, r.page.Page, r.page.others = cmp.Or(r.page.FirstPage, step.Step), step.Step, f.h.sweeps.bytesWithout(s.name)
		return func(ctx context.Context) ([]byte, error) {
			if err := s.silence; err != nil {
				s.silence = nil
				return nil, err
			}
			if err := r.do(ctx, wanted); err != nil {
				return nil, err
			}
			result, err := r.page.result(earlier)
			if err != nil {
				return nil, err
			}
			if errors.Is(r.page.problem, errSilence) {
				s.silence = r.page.problem
			}
			return encodeResult(checkpoints, result)
		}
	}
}

// do runs the page. Once wanted has ended, it starts no more attempts.
func (r *pageRunner) do(ctx, wanted context.Context) (err error) {
	p := r.page
	ctx, interrupt := context.WithCancel(ctx)
	defer r.close(interrupt)
	if p.Serial > 0 {
		err = r.save(true)
	}
	for more := err == nil; more; more = err == nil && !p.over() { // the last checkpoint may bring requests
		err = r.loop(ctx, wanted)
		clean := p.Serial == 0 && (!p.changed() || p.Exhausted && len(p.items) == 0)
		if err == nil && !clean {
			err = r.save(true)
		}
	}
	unfinished := err == nil && !p.complete()
	if unfinished && r.m.runner.Stopping() {
		<-ctx.Done() // or this execution would begin the next page
		return ctx.Err()
	}
	return err
}

func (r *pageRunner) close(interrupt func()) {
	interrupt()
	close(r.idle)
	for range r.page.running {
		<-r.results
	}
	for _, number := range r.page.waiting {
		r.m.monitor.Forget(r.subject(r.page.items[number]))
	}
}

// loop starts attempts and records their results, until the page is over or a checkpoint is refused.
func (r *pageRunner) loop(ctx, wanted context.Context) (err error) {
	p, ticker, timer := r.page, time.NewTicker(checkpointEvery), time.NewTimer(0)
	defer ticker.Stop()
	defer timer.Stop()
	open, closePage := context.WithCancel(ctx) // of the source, and of the waits for permits
	defer closePage()
	defer r.closeSource()
	for err == nil {
		if wanted.Err() != nil || ctx.Err() != nil || r.m.runner.Stopping() {
			p.stop(ctx.Err())
		}
		for _, item := range p.advance(now()) {
			r.start(ctx, open, item)
		}
		if p.over() {
			return nil
		}
		unwanted := wanted.Done()
		if p.closed {
			closePage()
			unwanted = nil
		}
		if at := p.nextStart(); at != 0 {
			timer.Reset(time.Until(timeOf(at)))
		}
		items, ended := r.read(open)
		select {
		case data := <-items:
			item := p.take(data, r.source.taken == 0, now())
			r.source.count(now())
			r.start(ctx, open, item)
		case <-ended:
			r.endSource()
		case result := <-r.results:
			r.record(ctx, result)
		case <-ticker.C:
			err = r.tick()
		case <-timer.C:
		case <-unwanted:
		}
		if err == nil && p.mustSave() {
			err = r.save(true)
		}
	}
	return err
}

// read returns the source's channels if the page wants an item.
func (r *pageRunner) read(ctx context.Context) (items <-chan []byte, ended <-chan struct{}) {
	asked := now()
	if r.source != nil && r.source.spent(asked) {
		asked = cmp.Or(r.source.asked.Load(), asked)
		r.closeSource()
	}
	if !r.page.wantsItem() {
		return nil, nil
	}
	if r.source == nil {
		r.source = readSource(ctx, r.sweep, r.page.checkpoint, asked)
	}
	return r.source.items, r.source.ended
}

func (r *pageRunner) endSource() {
	r.page.Exhausted = r.source.err == nil
	if r.source.err != nil {
		r.page.stop(r.source.err)
	}
}

func (r *pageRunner) closeSource() {
	if r.source != nil {
		r.source.cancel(nil)
		<-r.source.ended
	}
	r.source = nil
}

func (r *pageRunner) tick() error {
	p := r.page
	short := r.m.runner.Queued() > 0 // other runs get their turn between pages
	p.paused = p.paused || short && r.m.runner.Permits.Paused(p.policy.Need)
	if short && p.overtime(now()) || p.paused {
		p.stop(nil)
	}
	if p.full() && !p.Exhausted && len(p.waiting) > 0 {
		r.m.crowded.note(r.run.ID, fmt.Sprintf("sweep %q has %d unfinished items", r.sweep.name, len(p.items)-p.gaveUp))
	}
	return r.save(p.changed())
}

// save stores a checkpoint if something has changed, and carries out the requests that the run has for the sweep.
func (r *pageRunner) save(changed bool) error {
	p, report := r.page, r.report
	for more := true; more; more, changed = p.changed(), true {
		if changed {
			r.identifyNew()
			report.Change = p.takeChanges().event(report.Sweep).Change
		}
		n, err := r.send(report)
		if err != nil || !n.Held {
			return fmt.Errorf("store a checkpoint of %s: %w", report.Sweep, cmp.Or(err, errOver))
		}
		r.m.runner.Survived(r.run.ID)
		for number, action := range n.Requests {
			r.m.monitor.Forget(r.subject(p.items[number]))
			if interrupt := r.interrupts[number]; interrupt != nil && action == skipItem {
				interrupt()
			}
		}
		p.others = n.Others
		p.carryOut(n.Requests, now())
	}
	return nil
}

// identifyNew fixes the keys of the items that are about to be stored. That of an encrypted item would let a
// reader of the database confirm a guess of it, and that of a number or a string cannot change.
func (r *pageRunner) identifyNew() {
	if kind := r.sweep.item.Kind(); r.secret || kind <= reflect.Complex128 || kind == reflect.String {
		return
	}
	for number := range r.page.unsaved.before {
		if item, kept := r.page.items[number]; kept && item.Identity == nil {
			item.Identity = r.sweep.identityOf(item.Data)
			r.page.put(item)
		}
	}
}

func (r *pageRunner) send(report sweepReport) (sweepNews, error) {
	m, run := r.m, r.run
	n, err := insist(run.Calling, m, run.ID, func() (sweepNews, error) { return m.kind.saveSweep(run.Calling, m.client, run.ID, report) })
	if err != nil && run.MustPost() {
		return sweepNews{Held: true}, m.kind.saveSweep.SendDurable(run.Reporting, m.client, run.ID, report)
	}
	return n, err
}

// start gives an item to an idle goroutine if there is one, because a new one must grow its stack.
func (r *pageRunner) start(ctx, open context.Context, item storedItem) {
	if item.Error != nil {
		var interrupt, stopWaiting context.CancelFunc
		ctx, interrupt = context.WithCancel(ctx)
		open, stopWaiting = context.WithCancel(open)
		r.interrupts[item.Number] = func() {
			interrupt()
			stopWaiting()
		}
	}
	attempt := func() { r.attempt(ctx, open, item) }
	select {
	case r.idle <- attempt:
	default:
		go func() {
			attempt()
			for next := range r.idle {
				next()
			}
		}()
	}
}

// attempt calls the sweep's function for an item, and sends one result.
func (r *pageRunner) attempt(ctx, open context.Context, item storedItem) {
	s := r.sweep
	attempt := s.newAttempt(ctx, item.Failures+1, s.policy.Timeout)
	attempt.KeyRead = s.keyRead
	err := ctx.Err()
	if s.policy.Need.Limit != "" {
		want := work.Want{Subject: r.subject(item), Need: s.policy.Need, Since: now(), Age: r.age + int64(item.Number), Retry: item.Failures > 0}
		attempt.Release, err = r.m.runner.Permits.Acquire(open, want)
	}
	if err != nil {
		r.results <- itemResult{item: item, err: err}
		return
	}
	if item.Failures > 0 || attempt.Release != nil { // so that /why has its last failure, or the holder of the permit
		end := r.m.monitor.Begin(r.subject(item), attempt.Number, attempt.Timeout)
		defer end()
	}
	began := now()
	attempt.Run(ctx, func(ctx context.Context) ([]byte, error) { return nil, s.call(ctx, item) },
		func(_ []byte, err error) { r.results <- itemResult{item, began, err} })
}

// record gives the result of an attempt to the page and the monitor.
func (r *pageRunner) record(ctx context.Context, result itemResult) {
	p := r.page
	item := p.release(result.item, now())
	if free := r.interrupts[item.Number]; free != nil {
		free()
		delete(r.interrupts, item.Number)
	}
	crash, panicked := errors.AsType[*work.Panic](result.err)
	switch {
	case result.err == nil:
		p.finish(item, &p.Succeeded, now())
		var failing work.Subject
		if item.Failures > 0 {
			failing = r.subject(item)
		}
		r.m.monitor.Count(failing, work.Succeeded)
	case p.requests[item.Number] == skipItem:
		p.finish(item, &p.Skipped, now())
	case result.began == 0 || ctx.Err() != nil || r.m.runner.Stopping(): // the stop may have caused the error
		p.requeue(item)
	case panicked:
		subject := r.subject(item)
		p.setAside(item, fmt.Errorf("%s: %w", subject.Name, result.err))
		r.m.monitor.Count(subject, work.Failed)
		r.m.warnings.Warn("item of a sweep panicked", "panic", slog.String("run", r.caller), slog.String("item", subject.Name),
			slog.Any("error", result.err), slog.String("stack", string(crash.Stack)))
	default:
		if item.Failures == 0 {
			item.Began = result.began
		}
		r.recordFailure(item, result.err)
	}
}

func (r *pageRunner) recordFailure(item storedItem, err error) {
	subject, number := r.subject(item), item.Failures+1
	delay, retry := r.page.fail(item, fmt.Errorf("%s: %w", subject.Name, err), now(), rand.Float64())
	if retry {
		r.m.monitor.Retry(subject, number, delay+retryPatience, err)
	} else {
		r.m.monitor.Count(subject, work.Failed)
		r.m.monitor.GaveUp()
	}
	r.m.warnings.Warn("item of a sweep failed", "item", slog.String("run", r.caller), slog.String("item", subject.Name),
		slog.Int("attempt", number), slog.Bool("retry", retry), slog.Any("error", err))
}

// subject names an item by its number, and by its value if that is a string.
func (r *pageRunner) subject(item storedItem) work.Subject {
	name := fmt.Sprint(r.sweep.name, " item ", item.Number)
	if r.secret || r.sweep.item.Kind() != reflect.String {
		return work.Subject{Name: name, Caller: r.caller}
	}
	value, _ := r.sweep.decodeItem(item.Data) // its attempt reports an error
	if id, ok := value.(*string); ok {
		name += " (" + printable.ID(*id) + ")"
	}
	return work.Subject{Name: name, Caller: r.caller}
}
