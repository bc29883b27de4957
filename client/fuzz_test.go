package client

import (
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

// A stream that is cut anywhere gives the first events of the whole stream, and no part of one.
func FuzzEventsOfACutStream(f *testing.F) {
	const stream = "retry: 1000\n\n: keep-alive\n\nid: 1\r\ndata: {\r\ndata:}\r\n\r\nid: 22\nevent: deleted\ndata: {}\n\n"
	for cut := range stream {
		f.Add(stream, uint(cut))
	}
	read := func(text string) (all []event) {
		events := newEventReader(iotest.OneByteReader(strings.NewReader(text)), new(time.Duration))
		for e, err := events.next(); err == nil; e, err = events.next() {
			all = append(all, e)
		}
		return all
	}
	if got := read(stream); len(got) != 2 || got[0] != (event{"1", "", "{\n}"}) || got[1] != (event{"22", "deleted", "{}"}) {
		f.Errorf("got %q", got)
	}
	f.Fuzz(func(t *testing.T, text string, cut uint) {
		whole := read(text)
		for i, e := range read(text[:cut%uint(len(text)+1)]) {
			if i >= len(whole) || e != whole[i] {
				t.Errorf("event %d is %q; the whole stream has %q", i, e, whole)
			}
		}
		if d := retryAfter(http.Header{"Retry-After": {text}}); d < 0 {
			t.Errorf("Retry-After is %v", d)
		}
	})
}
