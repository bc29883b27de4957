package main

import (
	"context"
	"flag"
	"strconv"
	"strings"

	"github.com/troupe-go/troupe"
	"github.com/troupe-go/troupe/entity"
)

var onlyLarge = flag.Bool("large", false, "only extend one large event-sourced state; see large.go")

type (
	book      struct{ Pages []string }
	pageAdded struct{ Bytes int }
)

// extendBook adds 2 MB to a state, after it has checked what the earlier generations have added. It records how many
// events the load has replayed, which shows whether a snapshot was used.
func extendBook(ctx context.Context, node *troupe.Node) {
	const pages, pageBytes = 1000, 2000 // as many events as make a snapshot due
	applied := 0
	books := entity.EventSourced("book", func(b *book, event any) {
		applied++
		b.Pages = append(b.Pages, strings.Repeat("x", event.(pageAdded).Bytes))
	}, entity.Event[pageAdded]("added"))
	add := entity.Method(books, "add", func(b *book, c entity.Ctx, n int) (bytes int, err error) {
		for range n {
			c.Emit(pageAdded{pageBytes})
		}
		return len(strings.Join(b.Pages, "")), nil
	})
	client := must(books.Join(node, sharding))
	equal("bytes at the start", must(add(ctx, client, "atlas", 0)), (*generation-1)*pages*pageBytes)
	record("replayed", strconv.Itoa(applied))
	equal("bytes at the end", must(add(ctx, client, "atlas", pages)), *generation*pages*pageBytes)
	check(node.Leave(ctx))
}
