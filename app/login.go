package app

import (
	"net/url"
	"os"
	"regexp"
	"sync/atomic"

	"github.com/troupe-go/troupe/manage"
)

// A secretFile is a line that is read again whenever it is needed.
type secretFile struct {
	path string
	last atomic.Pointer[string]
}

func newSecretFile(path, line string) *secretFile {
	f := &secretFile{path: path}
	f.last.Store(&line)
	return f
}

// read returns the last line that was valid, since the file may be missing or empty while it is replaced.
func (f *secretFile) read(valid func(string) bool) string {
	if info, err := os.Stat(f.path); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
		if line, err := readLine(f.path); err == nil && valid(line) {
			f.last.Store(&line)
		}
	}
	return *f.last.Load()
}

// followToken returns a function that reads the file of -manage-token-file.
func followToken(path, token string) func() string {
	f := newSecretFile(path, token)
	return func() string { return f.read(func(line string) bool { return manage.CheckToken(line) == nil }) }
}

// A passwordFile is the file of -store-password-file.
type passwordFile struct{ *secretFile }

// Credentials implements drivers.Login.
func (f passwordFile) Credentials() (user, password string) {
	return "", f.read(func(string) bool { return true })
}

// A urlFile is the file of -store-file.
type urlFile struct{ *secretFile }

var userInfo = regexp.MustCompile(`^\w+://[^/?]*@`)

// Credentials implements drivers.Login. It ignores a URL that differs in anything else, because those
// of another database would lock the node out of the one that it uses.
func (f urlFile) Credentials() (user, password string) {
	location := userInfo.ReplaceAllString(*f.last.Load(), "")
	line := f.read(func(line string) bool { return userInfo.ReplaceAllString(line, "") == location })
	u, err := url.Parse(userInfo.FindString(line))
	if err != nil {
		return "", ""
	}
	password, _ = u.User.Password()
	return u.User.Username(), password
}

// storePassword applies -store-password-file.
func (s *settings) storePassword(d *Database) {
	if s.PasswordFile == "" {
		return
	}
	password, name := s.secret("store-password", "", s.PasswordFile)
	if d.driver != "postgres" && d.driver != "cassandra" {
		s.reject(name, "it needs a -store on PostgreSQL or Cassandra")
	}
	d.login = passwordFile{newSecretFile(s.PasswordFile, password)}
}
