package workflow_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	troupe "github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/entities/stream"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/persist"
	"github.com/troupe-go/troupe/store/driver"
	"github.com/troupe-go/troupe/wire"
	"github.com/troupe-go/troupe/workflow"
)

var words = entity.NewStream[string]("words")

func writing(w workflow.Ctx, name string, f func(context.Context) error, options ...entity.Option) error {
	_, err := workflow.Step(w, name, func(ctx context.Context) (int, error) { return 0, f(ctx) }, options...)
	return err
}

func say(w workflow.Ctx, name, word string) error {
	return writing(w, name, func(ctx context.Context) error { return words.Write(ctx, word) })
}

// transcript reads run "a" to the end.
func transcript(t *testing.T, from entity.StreamSource, after int64) (text string, cursors []int64, _ error) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	for c, err := range words.Read(ctx, from, "a", after) {
		if err != nil {
			return text, cursors, err
		}
		if c.Reset {
			c.Value = "(reset)"
		}
		text, cursors = text+c.Step+":"+c.Value+" ", append(cursors, c.Cursor)
	}
	return text, cursors, nil
}

func expectWords(t *testing.T, from entity.StreamSource, want string) []int64 {
	t.Helper()
	text, cursors, err := transcript(t, from, 0)
	if text != want || err != nil {
		t.Errorf("read %q, %v; want %q", text, err, want)
	}
	return cursors
}

func inStreamLab(t *testing.T, name string, f func(*testing.T, *lab)) {
	t.Run(name, func(t *testing.T) {
		inLab(t, func(t *testing.T, l *lab) {
			check(words.In(l.sandbox))
			f(t, l)
		})
	})
}

func newStreamSite(t *testing.T, nodes int, f function, options ...workflow.Option) *site {
	s := newSite(t, nodes, f, options...)
	s.extra.Store(new(func(n *troupe.Node) error { return words.Join(n, few) }))
	for i := range nodes {
		check(words.Join(s.Node(i), few))
	}
	return s
}

func TestStreamResumesAtEveryCursor(t *testing.T) {
	bubble(t, "two nodes", func(t *testing.T) {
		s := newStreamSite(t, 2, func(w workflow.Ctx) (string, error) {
			return "", writing(w, "s", func(ctx context.Context) error {
				for i := range 7 {
					check(words.Write(ctx, fmt.Sprint("word", i)))
					time.Sleep(8 * time.Millisecond)
				}
				return errors.New("failed")
			}, entity.Attempts(2))
		})
		s.start("a")
		rest := "s:word0 s:word1 s:word2 s:word3 s:word4 s:word5 s:word6 "
		rest += "s:(reset) " + rest
		for _, cursor := range expectWords(t, s.App(0).Runs, rest) {
			_, rest, _ = strings.Cut(rest, " ")
			got, _, err := transcript(t, s.App(1).Runs, cursor)
			equal(t, ok(got, err), rest)
		}
		equal(t, s.stores("a", "word3"), false)
		_, _, err := transcript(t, s.App(1).Runs, 1<<40)
		is(t, err, entity.ErrCursor)
	})
}

func TestARepeatedStepResetsItsChunks(t *testing.T) {
	inStreamLab(t, "an attempt that outlives its timeout", func(t *testing.T, l *lab) {
		late := make(chan error, 1)
		l.start(func(w workflow.Ctx) (string, error) {
			return "", writing(w, "s", func(ctx context.Context) error {
				check(words.Write(ctx, fmt.Sprint(entity.TaskAttempt(ctx))))
				if entity.TaskAttempt(ctx) == 1 {
					time.Sleep(30 * time.Second)
					late <- words.Write(context.WithoutCancel(ctx), "late")
				}
				return nil
			}, entity.Timeout(time.Second))
		})
		expectWords(t, l.Runs, "s:1 s:(reset) s:2 ")
		equal(t, <-late != nil, true)
	})
	inStreamLab(t, "new code that writes nothing", func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			check(say(w, "first", "kept"))
			return "", writing(w, "s", func(ctx context.Context) error { panic(fmt.Sprint(words.Write(ctx, "void"))) })
		})
		l.deploy(func(w workflow.Ctx) (string, error) { return "", errors.Join(say(w, "first", "kept"), l.do(w, "s")) })
		check(l.Retry(t.Context(), "a"))
		expectWords(t, l.Runs, "first:kept s:void s:(reset) ")
	})
	inStreamLab(t, "a restart", func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) {
			return "", errors.Join(say(w, "a", "1"), say(w, "b", "2"), say(w, "c", "3"))
		})
		l.deploy(func(w workflow.Ctx) (string, error) { return "", errors.Join(say(w, "a", "4"), say(w, "b", "5")) })
		ok(l.Restart(t.Context(), "a", workflow.From("b")))
		expectWords(t, l.Runs, "a:1 b:2 c:3 b:(reset) c:(reset) b:(reset) b:5 ")
	})
	inStreamLab(t, "another turn is no repeat", func(t *testing.T, l *lab) {
		runs := ok(workflow.New("turns", func(w workflow.Ctx, n int) (int, error) {
			if n%100 == 0 { // the log is compacted in between
				check(say(w, "s", fmt.Sprint(n)))
			}
			if n == 299 {
				return 0, nil
			}
			return 0, errors.Join(workflow.Sleep(w, "sleep", time.Millisecond), workflow.Continue(w, n+1))
		}).In(l.sandbox))
		check(runs.Start(t.Context(), "a", 0))
		expectWords(t, runs, "s:0 s@100:100 s@200:200 ")
	})
}

func TestStreamEndsWithItsRun(t *testing.T) {
	tier.Need(t, tier.Full)
	endless := func(w workflow.Ctx) (string, error) {
		return "", writing(w, "s", func(ctx context.Context) error {
			check(words.Write(ctx, "part"))
			<-ctx.Done()
			return ctx.Err()
		}, entity.Interruptible())
	}
	inStreamLab(t, "cancelled", func(t *testing.T, l *lab) {
		l.start(endless)
		time.AfterFunc(time.Second, func() { check(l.Cancel(t.Context(), "a")) })
		expectWords(t, l.Runs, "s:part ")
	})
	inStreamLab(t, "terminated", func(t *testing.T, l *lab) {
		l.start(endless)
		check(l.Terminate(t.Context(), "a", ""))
		expectWords(t, l.Runs, "s:part ")
	})
	inStreamLab(t, "never written", func(t *testing.T, l *lab) {
		l.start(func(w workflow.Ctx) (string, error) { return "", workflow.Sleep(w, "sleep", 2*time.Minute) })
		expectWords(t, l.Runs, "")
		equal(t, ok(l.Status(t.Context(), "a")).Status, workflow.Succeeded)
	})
	inStreamLab(t, "more chunks than the buffer has, and a reader that sleeps", func(t *testing.T, l *lab) {
		l.deploy(func(w workflow.Ctx) (string, error) {
			return "", writing(w, "s", func(ctx context.Context) error {
				for i := range 10_000 {
					check(words.Write(ctx, fmt.Sprint(i)))
				}
				return nil
			})
		})
		check(l.Start(t.Context(), "a", none))
		n := 0
		for c, err := range words.Read(t.Context(), l.Runs, "a", 0) {
			if n == 0 {
				l.expect(workflow.Succeeded, "")
			}
			equal(t, ok(c, err).Value, fmt.Sprint(n))
			n++
		}
		equal(t, n, 10_000)
	})
	for size, want := range map[int]error{250 << 10: entity.ErrStreamFull, 257 << 10: persist.ErrTooLarge} {
		inStreamLab(t, want.Error(), func(t *testing.T, l *lab) {
			l.start(func(w workflow.Ctx) (string, error) {
				return "", writing(w, "s", func(ctx context.Context) (err error) {
					equal(t, entity.TaskAttempt(ctx), 1)
					for chunk := strings.Repeat("x", size); err == nil; {
						err = words.Write(ctx, chunk)
					}
					return err
				})
			})
			_, err := l.Result(t.Context(), "a")
			is(t, err, want)
		})
	}
}

func TestStreamIsDeletedWithItsRun(t *testing.T) {
	bubble(t, "one node", func(t *testing.T) {
		var run atomic.Int32
		s := newStreamSite(t, 1, func(w workflow.Ctx) (string, error) {
			err := writing(w, "s", func(ctx context.Context) error { return words.Write(ctx, fmt.Sprint("secret", run.Add(1))) })
			return "", errors.Join(err, workflow.Sleep(w, "sleep", 10*time.Second))
		}, workflow.Retention(10*time.Second))
		stored := func() bool {
			query := driver.Query{Entity: stream.ID("workflow.test", "a"), Limit: driver.MaxPage}
			return len(ok(s.db.Load(t.Context(), driver.TypeID{Cluster: s.Node(0).Name(), Type: "stream.words"}, []driver.Query{query}))[0].Events) > 0
		}
		runs := s.App(0).Runs
		s.start("a")
		old := expectWords(t, runs, "s:secret1 ")[0]
		equal(t, stored(), true)
		check(runs.Delete(t.Context(), "a"))
		_, _, err := transcript(t, runs, 0)
		is(t, err, workflow.ErrNotFound)
		time.Sleep(time.Second)
		equal(t, stored(), false)

		s.start("a")
		text, _, err := transcript(t, runs, old)
		is(t, err, entity.ErrCursor)
		equal(t, text, "")
		expectWords(t, runs, "s:secret2 ")
		time.Sleep(12 * time.Second)
		equal(t, stored(), false)
	})
}

func TestStreamsUnderFaults(t *testing.T) {
	tier.Need(t, tier.Full)
	for _, fault := range []string{"kill", "leave", "partition"} {
		bubble(t, fault, func(t *testing.T) {
			var attempts atomic.Int32
			s := newStreamSite(t, 3, func(w workflow.Ctx) (string, error) {
				texts, err := workflow.Each(w, "part", []int{0, 1}, 2, func(w workflow.Ctx, _ int) (string, error) {
					return workflow.Step(w, "s", func(ctx context.Context) (text string, err error) {
						for i, attempt := 0, attempts.Add(1); i < 30 && err == nil; i++ {
							word := fmt.Sprint(attempt, ".", i, " ")
							text, err = text+word, words.Write(ctx, word)
							time.Sleep(500 * time.Millisecond)
						}
						return text, err
					})
				})
				return strings.Join(texts, ""), err
			})
			var readers sync.WaitGroup
			var resets atomic.Int32
			for i := range 8 {
				id := fmt.Sprint(i)
				s.start(id)
				readers.Go(func() {
					texts := map[string]string{}
					for c, err := range words.Read(t.Context(), s.App(0).Runs, id, 0) {
						texts[c.Step] += ok(c, err).Value
						if c.Reset {
							texts[c.Step] = ""
							resets.Add(1)
						}
					}
					equal(t, texts["part/0/s"]+texts["part/1/s"]+"<nil>", s.result(id))
				})
			}
			for _, node := range []int{1, 2} {
				time.Sleep(3 * time.Second)
				switch fault {
				case "kill":
					s.Kill(node)
				case "partition":
					s.Partition(node)
					<-s.Node(node).Done()
					s.Heal()
				}
				check(s.Restart(node))
			}
			readers.Wait()
			equal(t, resets.Load() > 0, true)
			equal(t, len(s.deadLetters()), 0)
		})
	}
}

func TestACursorOfAPurgedStreamIsRefused(t *testing.T) {
	bubble(t, "one node", func(t *testing.T) {
		s := newStreamSite(t, 1, func(w workflow.Ctx) (string, error) { return "", errors.Join(say(w, "a", "1"), say(w, "b", "2")) })
		s.start("a")
		old := expectWords(t, s.App(0).Runs, "a:1 b:2 ")[0]
		check(s.App(0).Delete(t.Context(), "a"))
		time.Sleep(time.Minute)
		s.Kill(0)
		time.Sleep(100 * 24 * time.Hour)
		ring := driver.TypeID{Cluster: s.Node(0).Name(), Type: stream.TypePrefix + "words"}
		_, purged, err := s.db.Purge(t.Context(), ring, "", 100, time.Now())
		equal(t, ok(purged, err), 1)
		check(s.Restart(0))
		s.start("a")
		text, _, err := transcript(t, s.App(0).Runs, old)
		is(t, err, entity.ErrCursor)
		equal(t, text, "")
	})
}

func TestAFullStreamDropsItsOldestChunks(t *testing.T) {
	tier.Need(t, tier.Full)
	inStreamLab(t, "many turns", func(t *testing.T, l *lab) {
		const turns = 300
		ctx, filler := t.Context(), strings.Repeat("x", 250_000)
		_, runs := l.child("log", func(w workflow.Ctx, turn int) (int, error) {
			check(say(w, "s", fmt.Sprint(turn, " ", filler)))
			if turn == turns-1 {
				return turn, nil
			}
			if turn == 100 || turn == 280 {
				ok(ping.Wait(w, "pause", entity.Forever))
			}
			return 0, workflow.Continue(w, turn+1)
		})
		read := func(after int64, count int) (turns []int, cursor int64, _ error) {
			for c, err := range words.Read(ctx, runs, "a", after) {
				if err != nil {
					return turns, cursor, err
				}
				turns, cursor = append(turns, ok(strconv.Atoi(c.Value[:strings.Index(c.Value, " ")]))), c.Cursor
				if len(turns) == count {
					break
				}
			}
			return turns, cursor, nil
		}
		check(runs.Start(ctx, "a", 0))
		first, early, _ := read(entity.Oldest, 3)
		equal(t, fmt.Sprint(first), "[0 1 2]")
		_, late, _ := read(early, 98)
		for range 2 {
			check(ping.Send(ctx, runs, "a", 0))
			time.Sleep(time.Minute)
			l.sandbox.Restart()
		}
		equal(t, ok(runs.Result(ctx, "a")), turns-1)
		for _, after := range []int64{0, early} {
			got, _, err := read(after, 1)
			equal(t, len(got), 0)
			is(t, err, entity.ErrGap)
		}
		kept, _, err := read(entity.Oldest, turns)
		if bytes := len(kept) * len(filler); err != nil || bytes > stream.MaxBytes || bytes < stream.MaxBytes-2<<20 || kept[0] != turns-len(kept) {
			t.Errorf("it has kept the turns %v: %v", kept, err)
		}
		rest, _, err := read(late, turns)
		equal(t, fmt.Sprint(rest[0], len(rest), err), "101 199 <nil>")
		check(runs.Delete(ctx, "a"))
		check(runs.Start(ctx, "a", turns-1))
		again, _, err := read(entity.Oldest, turns)
		equal(t, fmt.Sprint(again, err), "[299] <nil>")
		_, _, err = read(early, 1)
		is(t, err, entity.ErrCursor)
	})
}

func TestASplitCharacterSurvivesACodecThatNeedsWholeOnes(t *testing.T) {
	for name, c := range map[string]struct {
		codec wire.Codec
		want  string
	}{
		"JSON":      {wire.JSON, "s:a s: s:😀b s:\uFFFD "},
		"encrypted": {newRotating(), "s:a\xf0 s:\x9f s:\x98\x80b\xf0 "},
	} {
		inStreamLab(t, name, func(t *testing.T, l *lab) {
			l.start(func(w workflow.Ctx) (string, error) {
				return "", writing(w, "s", func(ctx context.Context) error {
					return errors.Join(words.Write(ctx, "a\xf0"), words.Write(ctx, "\x9f"), words.Write(ctx, "\x98\x80b\xf0"))
				})
			}, workflow.Codec(c.codec))
			expectWords(t, l, c.want)
		})
	}
}
