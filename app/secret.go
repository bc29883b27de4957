package app

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/troupe-go/troupe/internal/basics/textfile"
)

const maxSecretFile = 64 << 10

// secret returns a value that is given directly or in a file, and the name of the setting that
// gave it. After a problem the value is empty.
func (s *settings) secret(name, value, file string) (text, from string) {
	if file == "" {
		return strings.TrimSpace(textfile.Decode([]byte(value))), name
	}
	from = name + "-file"
	if value != "" {
		s.reject(from, "%s is set too: use one of them", s.label(name))
		return "", from
	}
	text, err := readLine(file)
	s.check(from, withoutPath(file, err))
	return text, from
}

// readLine reads a file of one line, as any editor saves it.
func readLine(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxSecretFile+1))
	switch line := strings.TrimSpace(textfile.Decode(data)); {
	case err != nil:
		return "", err
	case strings.ContainsRune(line, 0):
		return "", errors.New("the file is not text: save it as UTF-8")
	case line == "":
		return "", errors.New("the file is empty")
	case len(data) > maxSecretFile || strings.ContainsAny(line, "\r\n"):
		return "", errors.New("the file must hold one line of at most 64 KiB")
	default:
		return line, nil
	}
}

// withoutPath keeps the name of a file that does not exist out of an error, because the secret
// itself may have been given in its place.
func withoutPath(path string, err error) error {
	if _, statErr := os.Stat(path); err != nil && statErr != nil {
		if cause, ok := errors.AsType[*fs.PathError](statErr); ok {
			return cause.Err
		}
	}
	return err
}
