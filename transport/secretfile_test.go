package transport

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const oldSecret, newSecret = "0123456789abcdef-old-old", "0123456789abcdef-new-new"

func TestSecretFileFormats(t *testing.T) {
	const binary = "{\xff\x00\x01 sixteen bytes or more"
	file := filepath.Join(t.TempDir(), "secret")
	for content, want := range map[string][]Secret{
		" " + oldSecret + "\n":              {oldSecret},
		oldSecret + "\n" + newSecret + "\n": {oldSecret + "\n" + newSecret},
		binary:                              {binary},
		`{"secrets": ["` + oldSecret + `\n", "` + newSecret + `"]}`:                              {oldSecret, newSecret},
		`{"base64": ["e/8AASBzaXh0ZWVuIGJ5dGVzIG9yIG1vcmU="], "secrets": ["` + newSecret + `"]}`: {newSecret, binary},
		"\uFEFF" + `{"Secrets": ["` + oldSecret + `", "` + newSecret + `"]}`:                     {oldSecret, newSecret},
		"// rotated\n" + `{"secrets": ["` + oldSecret + `"]}`:                                    nil,
		`{"secrets": []}`: nil,
		`{"secrets": ["` + oldSecret + `", "short"]}`:                                     nil,
		`{"secrets": ["` + oldSecret + `"], "` + newSecret + `": 1}`:                      nil,
		`{"secrets": ["` + oldSecret + `"]} ` + newSecret:                                 nil,
		`{"secrets": [` + strings.Repeat(`"`+oldSecret+`",`, 4) + `"` + newSecret + `"]}`: nil,
	} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := ReadSecrets(file)
		if !slices.Equal(got, want) || (err == nil) != (want != nil) || err != nil && strings.Contains(err.Error(), "abcdef") {
			t.Errorf("%q: %d secrets, %v; want %d, and no secret in an error", content, len(got), err, len(want))
		}
	}
}

func TestTruncatedSecretFileIsNeverUsed(t *testing.T) {
	inUse := keyringState{secrets: []Secret{trimSecret(oldSecret), trimSecret(newSecret)}}
	for _, content := range []string{newSecret, "{\n" + strings.Repeat(" ", 20) + `"secrets": ["` + oldSecret + `", "` + newSecret + `"]}`} {
		for n := range len(content) {
			if next := inUse.next(parseSecrets([]byte(content[:n]))); next.problem == "" || !slices.Equal(next.secrets, inUse.secrets) {
				t.Errorf("%q was used", content[:n])
			}
		}
		if next := inUse.next(parseSecrets([]byte(content))); next.problem != "" {
			t.Errorf("%q: %s", content, next.problem)
		}
	}
}
