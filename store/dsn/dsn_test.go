package dsn

import "testing"

func TestPublic(t *testing.T) {
	for text, want := range map[string]string{
		"postgres://ann:hunter2@db:5432,[::1]/bank?sslpassword=hunter2": "postgres://ann@db:5432,[::1]/bank",
		"postgres://ann:h#unter?2@db/bank":                              "postgres://ann@db/bank",
		"postgres:///bank?host=/run&password=p@hunter2":                 "postgres:///bank",
		"cassandra://ann:hunter2@db/bank":                               "cassandra://ann@db/bank",
		"postgres://ann:12/hunter2@db/bank":                             "",
		"postgres://ann:p@hunter2@db/bank":                              "",
		"postgres://db/bank&password=hunter2":                           "",
		"postgres:ann:hunter2@db":                                       "",
		"host=db password=hunter2":                                      "",
	} {
		if got := Public(text); got != want {
			t.Errorf("Public(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestMask(t *testing.T) {
	for message, want := range map[string]string{
		`unexpected "host=db Password = 'a b'"` + "\nnext": `unexpected "host=db Password =xxxxx` + "\nnext",
		`unexpected "postgres://ann:hunter2@db"`:           `unexpected "postgres://ann:xxxxx`,
		`cut short: "postgres://ann:12hunt"`:               `cut short: "postgres://ann:xxxxx`,
		`"postgres://ann:1234@db"`:                         `"postgres://ann:xxxxx`,
		`"ann:hunter2@tcp(db)/bank"`:                       `"ann:xxxxx`,
	} {
		if got := Mask(message); got != want {
			t.Errorf("Mask(%q) = %q, want %q", message, got, want)
		}
	}
	for _, message := range []string{"use sqlite:FILE or postgres://USER@HOST/DATABASE", `Get "http://127.0.0.1:8551/why": EOF`, "http://[::1]:80"} {
		if got := Mask(message); got != message {
			t.Errorf("Mask(%q) = %q, want it unchanged", message, got)
		}
	}
}
