package postgrestest

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"
)

// A template is a new data directory, kept in memory so that a process runs initdb once and leaves
// no file behind.
type template []templateFile

type templateFile struct {
	path string
	dir  bool
	data []byte // without its trailing zeros, which are most of a WAL segment
	size int64
}

var emptyDatabase = sync.OnceValues(func() (_ template, err error) {
	p, err := newProcess("postgres")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.close(syscall.SIGQUIT)) }()
	if err := p.runTool("initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "-D", "data", "--no-sync"); err != nil {
		return nil, err
	}
	// ALTER SYSTEM can change a setting of this file, but not one of the command line.
	if err := os.WriteFile(filepath.Join(p.dir, "data", "postgresql.auto.conf"), []byte("autovacuum = off\n"), 0o600); err != nil {
		return nil, err
	}
	return readTemplate(os.DirFS(p.dir))
})

func readTemplate(files fs.FS) (t template, err error) {
	err = fs.WalkDir(files, "data", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			t = append(t, templateFile{path: path, dir: true})
			return err
		}
		data, err := fs.ReadFile(files, path)
		t = append(t, templateFile{path: path, data: bytes.Clone(bytes.TrimRight(data, "\x00")), size: int64(len(data))})
		return err
	})
	return t, err
}

// copyTo creates the data directory of p.
func (t template) copyTo(p *process) error {
	for _, f := range t {
		path := filepath.Join(p.dir, f.path)
		if err := f.write(path); err != nil {
			return err
		}
		if err := grant(path, p.attr); err != nil {
			return err
		}
	}
	return nil
}

func (f templateFile) write(path string) error {
	if f.dir {
		return os.Mkdir(path, 0o700)
	}
	if err := os.WriteFile(path, f.data, 0o600); err != nil {
		return err
	}
	return os.Truncate(path, f.size)
}
