//go:build full || acceptance

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
	"github.com/troupe-go/troupe/internal/testing/pgtest"
	"github.com/troupe-go/troupe/internal/testing/tier"
	"github.com/troupe-go/troupe/manage"
	"github.com/troupe-go/troupe/store/postgres"
	"github.com/troupe-go/troupe/workflow"
)

const importWidth = 200

type importRow struct {
	Line int
	Text string
}

func (r importRow) ItemID() string { return strconv.Itoa(r.Line) }

func importRows(count int) func(context.Context, importRow) iter.Seq2[importRow, error] {
	text := strings.Repeat("x", 2048)
	return func(_ context.Context, after importRow) iter.Seq2[importRow, error] {
		return func(yield func(importRow, error) bool) {
			for line := after.Line + 1; line <= count; line++ {
				if !yield(importRow{line, text}, nil) {
					return
				}
			}
		}
	}
}

var (
	products   = entity.Stored[int]("product")
	addProduct = entity.Method(products, "add", func(n *int, _ entity.Ctx, _ int) (int, error) { *n++; return *n, nil })
	supplier   = entity.NewLimit("supplier", entity.Total(importWidth))
)

// importProducts prints each line that it has imported. While the file IMPORT_CAUSE exists, 5 % fail and ten hang.
func importProducts(w workflow.Ctx, rows int) (int, error) {
	return workflow.Sweep(w, "rows", importRows(rows), importWidth, func(ctx context.Context, r importRow) error {
		_, mended := os.Stat(os.Getenv("IMPORT_CAUSE"))
		if mended == nil && r.Line%(rows/10) == 1 {
			<-ctx.Done()
			return ctx.Err()
		}
		times, err := addProduct(entity.WithKey(ctx, workflow.ItemKey(ctx)), products.From(ctx), strconv.Itoa(r.Line), 1)
		switch {
		case err != nil:
			return entity.RetryAfter(time.Second, err)
		case times != 1:
			panic("imported twice")
		case mended == nil && r.Line%20 == 0:
			return errors.New("unknown currency")
		}
		fmt.Println(r.Line)
		return nil
	}, supplier.For(""), entity.Backoff(time.Second, time.Hour))
}

// serveImports is the child process. It leaves when its standard input ends.
func serveImports(t *testing.T, url string) {
	ctx, log := t.Context(), slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	node := ok(troupe.Start(ctx, troupe.Config{Name: "import", Store: ok(postgres.Open(ctx, postgres.Config{URL: url})), Log: log}))
	ok(entity.Join(ctx, node, entity.Sharding{Shards: 8, Limit: 5000}, products, supplier, workflow.New("import", importProducts)))
	ok(0, node.WhenUp(ctx))
	server := httptest.NewServer(ok(manage.Handler(node, manage.Options{Token: token, AllowCalls: true, OpenReads: true})))
	defer server.Close()
	fmt.Println(server.URL)
	ok(io.Copy(io.Discard, os.Stdin))
	ok(0, node.Leave(ctx))
}

// An importer runs one node at a time as a child process.
type importer struct {
	testing.TB
	url, cause, addr string
	stop             func(kill bool)
	seen             map[int]bool
	done, repeats    atomic.Int64
}

func (p *importer) start() {
	child := exec.CommandContext(p.Context(), os.Args[0], "-test.run=^TestImportUnderFaults$")
	child.Env, child.Stderr = append(os.Environ(), "IMPORT_STORE="+p.url, "IMPORT_CAUSE="+p.cause), os.Stderr
	in, lines, ended := ok(child.StdinPipe()), bufio.NewScanner(ok(child.StdoutPipe())), make(chan error, 1)
	ok(0, child.Start())
	lines.Scan()
	p.addr = lines.Text()
	go func() {
		p.count(lines)
		ended <- child.Wait()
	}()
	p.stop = func(kill bool) {
		if kill {
			ok(0, child.Process.Kill())
		} else {
			ok(0, in.Close())
		}
		if err := <-ended; err != nil && !kill {
			p.Fatal(err)
		}
	}
}

func (p *importer) count(lines *bufio.Scanner) {
	for lines.Scan() {
		switch line, err := strconv.Atoi(lines.Text()); {
		case err != nil:
		case p.seen[line]:
			p.repeats.Add(1)
		default:
			p.seen[line] = true
			p.done.Add(1)
		}
	}
}

// want repeats a command until its output has a text.
func (p *importer) want(line, text string) {
	p.Helper()
	for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(time.Second) {
		var out strings.Builder
		code := run(p.Context(), http.DefaultTransport, strings.Fields(line+" --yes --addr "+p.addr), nil, &out, &out)
		if code != 0 || time.Now().After(deadline) {
			p.Fatalf("troupe %s: exit code %d, want %q in\n%.2000s", line, code, text, &out)
		}
		if strings.Contains(strings.Join(strings.Fields(out.String()), " "), text) {
			return
		}
	}
}

func (p *importer) awaitRows(rows int) {
	for deadline := time.Now().Add(5 * time.Minute); p.done.Load() < int64(rows); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			p.Fatalf("%d rows are imported, want %d", p.done.Load(), rows)
		}
	}
}

// importGoodRows returns once those are done, after a kill and a graceful restart.
func importGoodRows(t testing.TB, rows int, faulty bool) (*importer, time.Duration) {
	t.Setenv("TROUPE_TOKEN", token)
	p, good := &importer{TB: t, url: pgtest.New(t).URL(), cause: filepath.Join(t.TempDir(), "cause"), seen: map[int]bool{}}, rows
	if faulty {
		good -= rows/20 + 10
		ok(0, os.WriteFile(p.cause, nil, 0o600))
	}
	p.start()
	began := time.Now()
	p.want(fmt.Sprint("workflows start import a ", rows), "is started")
	p.awaitRows(good / 3)
	p.stop(true)
	p.start()
	p.awaitRows(good * 2 / 3)
	p.stop(false)
	repeats := p.repeats.Load()
	p.start()
	p.awaitRows(good)
	if repeats > 10_000+importWidth || p.repeats.Load() != repeats {
		t.Errorf("the kill has repeated %d finished rows, and the restart %d", repeats, p.repeats.Load()-repeats)
	}
	t.Logf("%d good rows in %v; the kill has repeated %d", good, time.Since(began), repeats)
	return p, time.Since(began)
}

func TestImportUnderFaults(t *testing.T) {
	if url := os.Getenv("IMPORT_STORE"); url != "" {
		serveImports(t, url)
		return
	}
	tier.Need(t, tier.Faults)
	rows := tier.Size(10_000, 100_000)
	bad := rows/20 + 10
	p, _ := importGoodRows(t, rows, true)
	defer p.stop(false)
	p.want("workflows items import a", fmt.Sprint("rows ", rows, rows-bad, bad, 0, 0))
	p.want("workflows items import a rows", "rows item 20: unknown currency")
	p.want("workflows list import", "a failing")

	p.want("limits pause supplier", "paused the whole limit")
	time.Sleep(3 * time.Second) // for the attempts that have their permits
	ok(0, os.Remove(p.cause))
	p.want("workflows retry-items import a rows all", fmt.Sprint("retried: ", bad))
	time.Sleep(7 * time.Second)
	if done := int(p.done.Load()); done != rows-bad {
		t.Errorf("%d rows were imported during the pause", done-rows+bad)
	}
	p.want("limits resume supplier", "")
	p.want("workflows show import a", fmt.Sprint("result: ", rows))
	p.awaitRows(rows)
}

func BenchmarkImportWithFailures(b *testing.B) {
	took := map[bool]time.Duration{}
	for b.Loop() {
		for _, faulty := range []bool{false, true, true, false} {
			p, d := importGoodRows(b, 100_000, faulty)
			p.stop(true)
			took[faulty] += d
		}
	}
	ratio := float64(took[true]) / float64(took[false])
	b.ReportMetric(ratio, "faulty/clean")
	if ratio > 1.3 {
		b.Errorf("the good rows take %.2f times as long as a clean import, want at most 1.3", ratio)
	}
}
