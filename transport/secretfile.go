package transport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-go/troupe/internal/basics/textfile"
	"github.com/troupe-go/troupe/internal/basics/wake"
)

const (
	maxSecrets    = 4
	maxSecretFile = 8 * maxSecrets * maxSecret // bytes, with room for JSON escapes
	secretReload  = time.Second
)

// secretList finds a list, also behind a comment that makes it invalid. Any other file is one secret,
// even if it has several lines.
var secretList = regexp.MustCompile(`(?i)\{\s*"(secrets|base64)"`)

// ReadSecrets reads the file of Config.SecretFile. It holds either one secret,
// or up to four as JSON:
//
//	{"secrets": ["OLD", "NEW"]}
//
// Secrets that are not text go in a second list, "base64". White space around a secret is ignored.
// Text may be in UTF-8 or UTF-16, with a byte order mark and any line endings: it is the same secret.
func ReadSecrets(file string) ([]Secret, error) {
	data, err := readBounded(file, maxSecretFile)
	if err != nil {
		return nil, fmt.Errorf("transport: secret: %w", err)
	}
	secrets, err := parseSecrets(data)
	if err != nil {
		return nil, fmt.Errorf("transport: secret in %s: %w", file, err)
	}
	return secrets, nil
}

// parseSecrets returns errors that quote nothing of data.
func parseSecrets(data []byte) (secrets []Secret, err error) {
	texts, decoded := []string{string(data)}, textfile.Decode(data)
	if secretList.MatchString(decoded) {
		var list struct {
			Secrets []string `json:"secrets"`
			Base64  [][]byte `json:"base64"`
		}
		decoder := json.NewDecoder(strings.NewReader(decoded))
		decoder.DisallowUnknownFields()
		if !json.Valid([]byte(decoded)) || decoder.Decode(&list) != nil {
			return nil, errors.New(`the list is incomplete or invalid: want {"secrets": ["OLD", "NEW"]}`)
		}
		texts = list.Secrets
		for _, b := range list.Base64 {
			texts = append(texts, string(b))
		}
	}
	if len(texts) == 0 || len(texts) > maxSecrets {
		return nil, fmt.Errorf("%d secrets: want 1 to %d", len(texts), maxSecrets)
	}
	for _, text := range texts {
		s := trimSecret(text)
		if problem := s.problem(); problem != "" {
			return nil, errors.New(problem)
		}
		secrets = append(secrets, s)
	}
	return secrets, nil
}

// SecretStatus describes the secrets that a node has read from Config.SecretFile.
type SecretStatus struct {
	File    string
	Count   int    // of secrets in use
	Problem string // why the file's current content is not in use; empty if it is
}

// A keyring holds an endpoint's secrets. Only the goroutine that runs watch replaces them.
type keyring struct {
	file  string // empty for Config.Secret
	state atomic.Pointer[keyringState]
}

type keyringState struct {
	secrets []Secret
	problem string
}

// newKeyring returns nil if links use no secret.
func newKeyring(cfg *Config) (k *keyring, err error) {
	secrets := []Secret{decodeSecret(cfg.Secret, string(cfg.Secret))}
	if cfg.SecretFile != "" {
		if secrets, err = ReadSecrets(cfg.SecretFile); err != nil {
			return nil, err
		}
	} else if cfg.Secret == "" {
		return nil, nil
	}
	k = &keyring{file: cfg.SecretFile}
	k.state.Store(&keyringState{secrets: secrets})
	return k, nil
}

// secrets returns those in use. A nil keyring has only the empty one, whose proof is empty.
func (k *keyring) secrets() []Secret {
	if k == nil {
		return []Secret{""}
	}
	return k.state.Load().secrets
}

func (k *keyring) status() *SecretStatus {
	if k == nil || k.file == "" {
		return nil
	}
	s := k.state.Load()
	return &SecretStatus{File: k.file, Count: len(s.secrets), Problem: s.problem}
}

// watch reloads the file until ctx ends.
func (k *keyring) watch(ctx context.Context, log *slog.Logger) {
	for wake.Sleep(ctx, secretReload) {
		before := k.state.Load()
		next := before.next(ReadSecrets(k.file))
		k.state.Store(&next)
		switch {
		case next.problem == before.problem && slices.Equal(next.secrets, before.secrets):
		case next.problem != "":
			log.Warn("secret file not used; the previous secrets stay in use", "file", k.file, "error", next.problem)
		default:
			log.Info("secret file read", "file", k.file, "secrets", len(next.secrets))
		}
	}
}

// next returns the state after reading the file. One secret must stay in use, because a truncated
// or wrong file can look like a valid secret and would cut the node off from its peers.
func (s *keyringState) next(read []Secret, err error) keyringState {
	switch {
	case err != nil:
		return keyringState{s.secrets, err.Error()}
	case !slices.ContainsFunc(read, func(r Secret) bool { return slices.Contains(s.secrets, r) }):
		return keyringState{s.secrets, "it has none of the secrets in use: list the old and the new one together first, or restart the node"}
	}
	return keyringState{secrets: read}
}
