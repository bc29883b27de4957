package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestNoPasswordIsPrinted(t *testing.T) {
	for _, text := range []string{
		"host=db password=hunter2",
		"password = 'a hunter2' host=db:1",
		"Server=db;Pwd=hunter2",
		"dad:hunter2@db/dads",
		"mysql://dad:hunter2@db/dads",
		"postgres://dad:hunter2@db/dads",
		"postgres://dad:12/hunter2@db/dads",
		"postgres://dad:12#hunter2@db/dads",
		"postgres://dad:p@hunter2@db/dads",
		"postgres://db/dads?sslpassword=hunter2",
		"postgres://db/dads&password=hunter2",
		"postgres:dad:hunter2@db",
	} {
		file := filepath.Join(t.TempDir(), "dadbot.yaml")
		if err := os.WriteFile(file, []byte(strconv.Quote(text)+": x\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{
			{"-store", text}, {"-store " + text}, {text}, {"-store", "sqlite:db", "-lanes", text}, {"-config", file}, {"-config", file, "-config-lenient"},
		} {
			var out strings.Builder
			run(t.Context(), append([]string{"node", "1", "-print-config"}, args...), &out, &out)
			if strings.Contains(out.String(), "hunter2") || out.Len() == 0 {
				t.Errorf("%q: got %.300s; want output without the password", args, &out)
			}
		}
	}
}
