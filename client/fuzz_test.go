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

// A message is the same however its bytes arrive, and one that is cut short is an error.
func FuzzWebSocketMessages(f *testing.F) {
	for data, want := range map[string]string{
		"\x81\x02hi": "hi", "\x01\x01h\x89\x01p\x8a\x00\x80\x7e\x00\x01i": "hi", "\x81\x7f\x00\x00\x00\x00\x00\x00\x00\x02hi": "hi",
		"\x88\x00": "", "\x82\x02hi": "", "\x80\x02hi": "", "\xc1\x02hi": "", "\x81\x82\x00\x00\x00\x00hi": "", "\x81\x7f\xff\xff\xff\xff\xff\xff\xff\xff": "",
	} {
		f.Add(data)
		got, err := readMessage(strings.NewReader(data), func([]byte) {})
		if string(got) != want || (err != nil) != (want == "") {
			f.Errorf("%q: got %q, %v; want %q", data, got, err, want)
		}
	}
	f.Fuzz(func(t *testing.T, data string) {
		r, ignore := strings.NewReader(data), func([]byte) {}
		whole, err := readMessage(r, ignore)
		if err != nil {
			return
		}
		slow, _ := readMessage(iotest.OneByteReader(strings.NewReader(data)), ignore)
		_, err = readMessage(strings.NewReader(data[:len(data)-r.Len()-1]), ignore)
		if string(slow) != string(whole) || err == nil {
			t.Errorf("%q gives %q, byte by byte %q, and without its last byte the error %v", data, whole, slow, err)
		}
	})
}
