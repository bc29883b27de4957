package main

import (
	"strings"
	"testing"
)

func TestNoPasswordIsPrinted(t *testing.T) {
	const url = "postgres://ann:hunter2@db:port/bank"
	for _, args := range [][]string{
		{"migrate", url},
		{"migrate", "postgres://ann:x/hunter2@db/bank"},
		{"migrate", "host=db password=hunter2"},
		{"migrate", "mysql://ann:hunter2@db/bank"},
		{"migrate", "cassandra://ann:1/k?hunter2@db/bank"},
		{"migrate", "--timeout", url},
		{"migrate " + url},
		{url},
		{"members", "host=db password=hunter2"},
		{"members", "--addr", url},
	} {
		var out strings.Builder
		if code := run(t.Context(), &cluster{}, args, nil, &out, &out); code == 0 || strings.Contains(out.String(), "hunter2") {
			t.Errorf("%q: exit %d, %s; want a failure without the password", args, code, &out)
		}
	}
}
