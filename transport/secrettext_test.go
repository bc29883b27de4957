package transport

import (
	"encoding/binary"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf16"

	"github.com/troupe-go/troupe/transport/certtest"
)

func inUTF16(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// savedForms returns text as editors and shells save it.
func savedForms(text string) map[string]string {
	windows := strings.ReplaceAll(text+"\n", "\n", "\r\n")
	return map[string]string{
		"plain":           text + "\n",
		"padded lines":    strings.ReplaceAll(text, "\n", " \t\n"),
		"CRLF":            windows,
		"UTF-8 mark":      "\uFEFF" + text,
		"mark and line":   "\uFEFF\r\n" + windows,
		"UTF-16LE":        inUTF16(binary.LittleEndian, "\uFEFF"+windows),
		"UTF-16BE":        inUTF16(binary.BigEndian, "\uFEFF"+text+"\n"),
		"UTF-16 unmarked": inUTF16(binary.LittleEndian, windows),
	}
}

func secretFile(t *testing.T, content string) string {
	file := filepath.Join(t.TempDir(), "secret")
	overwrite(t, file, content)
	return file
}

func guardOf(t *testing.T, c Config) *guard {
	t.Helper()
	keys, err := newKeyring(&c)
	if err != nil {
		t.Fatal(err)
	}
	return &guard{keys: keys}
}

// wantSecret checks both directions against a node that has a plain secret.
func wantSecret(t *testing.T, g *guard, name, content string) {
	t.Helper()
	plain, ch, h := Secret(strings.TrimSpace(content)), &channel{binding: []byte("session")}, hello{}
	if !slices.Contains(g.keys.secrets(), plain) {
		t.Errorf("%s: the node does not dial with the secret of its peer", name)
	}
	h.proof = plain.prove(roleDials, ch.binding, h.said())
	if proved, refusal := g.authenticate(ch, &h); proved != plain {
		t.Errorf("%s: the node refuses its peer: %s", name, refusal)
	}
}

func TestSecretFilesLinkHoweverTheyAreSaved(t *testing.T) {
	for text, want := range map[string][]Secret{
		oldSecret:                    {oldSecret},
		oldSecret + "\n" + newSecret: {oldSecret + "\n" + newSecret},
		"{\"secrets\": [\n\"" + oldSecret + `", "` + newSecret + `"]}`: {oldSecret, newSecret},
	} {
		for name, content := range savedForms(text) {
			file := secretFile(t, content)
			if got, err := ReadSecrets(file); !slices.Equal(got, want) {
				t.Errorf("%s, %q: other secrets, or an error: %v", name, text, err)
			}
			synctest.Test(t, func(t *testing.T) {
				var first, second tape
				memory := NewMemory()
				a := node(t, memory, 1, &first, func(c *Config) { c.Insecure, c.SecretFile = false, file })
				b := node(t, memory, 2, &second, func(c *Config) { c.Insecure, c.Secret = false, want[0] })
				sendNumber(t, a, b.Self(), 0)
				sendNumber(t, b, a.Self(), 0)
				time.Sleep(time.Second)
				toA, _, _ := first.got()
				toB, _, _ := second.got()
				if len(toA) != 1 || len(toB) != 1 {
					t.Errorf("%s: the nodes received %v and %v; want one message each", name, toA, toB)
				}
				if errs, count := a.Stats().DialErrors+b.Stats().DialErrors, a.Stats().Secrets.Count; errs != 0 || count != len(want) {
					t.Errorf("%s: %d failed dials and %d secrets; want 0 and %d", name, errs, count, len(want))
				}
			})
		}
	}
}

func TestMarkedSecretFilesLinkWithPlainOnes(t *testing.T) {
	for _, text := range []string{oldSecret, oldSecret + "\n" + newSecret} {
		for name, content := range savedForms(text) {
			file := secretFile(t, content)
			for _, c := range []Config{{SecretFile: file}, {Secret: Secret(strings.TrimSpace(content))}} {
				g := guardOf(t, c)
				wantSecret(t, g, name+" and a plain file", text)
			}
		}
	}
	const short = "\uFEFFthirteen byte" // long enough only with its mark
	for own, plain := range map[string]string{
		short: short,
		`{"secrets": ["\uFEFF` + oldSecret + `"]}`: oldSecret,
	} {
		wantSecret(t, guardOf(t, Config{SecretFile: secretFile(t, own)}), own, plain)
	}
}

// Saving the file in another form cuts no link. Removing a secret removes all its forms.
func TestMarkedSecretFileIsReloaded(t *testing.T) {
	for name, content := range savedForms(oldSecret) {
		file := secretFile(t, content)
		g := guardOf(t, Config{SecretFile: file})
		reload := func(content string, want int) {
			t.Helper()
			overwrite(t, file, content)
			next := g.keys.state.Load().next(ReadSecrets(file))
			g.keys.state.Store(&next)
			if s := g.keys.status(); s.Count != want || s.Problem != "" {
				t.Errorf("%s: %+v; want %d secrets", name, s, want)
			}
		}
		reload(oldSecret, 1)
		wantSecret(t, g, name, oldSecret)
		reload(savedForms(`{"secrets": ["` + oldSecret + `", "` + newSecret + `"]}`)[name], 2)
		reload(savedForms(newSecret)[name], 1)
		for _, form := range savedForms(oldSecret) {
			if slices.Contains(g.keys.secrets(), Secret(strings.TrimSpace(form))) {
				t.Errorf("%s: %q is still in use", name, form)
			}
		}
	}
}

func TestTLSFilesAreReadHoweverTheyAreSaved(t *testing.T) {
	authority, other := certtest.NewAuthority(t), certtest.NewAuthority(t).Issue(t, "10.0.0.1")
	for name := range savedForms("") {
		f := authority.Issue(t, "10.0.0.1")
		save := func(files ...string) string {
			var all string
			for _, file := range files {
				all += savedForms(string(readAll(t, file)))[name]
			}
			return secretFile(t, all)
		}
		files := &TLS{CertFile: save(f.Cert), KeyFile: save(f.Key), CAFile: save(other.CA, f.CA)}
		c, err := files.read()
		if err == nil {
			_, err = files.parse(c, "10.0.0.1", time.Now())
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
