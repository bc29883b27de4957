package app

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/troupe-go/troupe/internal/storage/drivers"
	"github.com/troupe-go/troupe/store"
	"github.com/troupe-go/troupe/store/dsn"
)

// A Database names a store. It prints without its password. The zero value is no database.
type Database struct {
	driver string
	url    *string       // a pointer, so that no format verb prints it
	login  drivers.Login // nil unless a file has the credentials

	noMigrate bool
}

// ParseDatabase reads sqlite:FILE, postgres://USER@HOST/DATABASE or cassandra://HOST/KEYSPACE. It
// does not connect, and its errors show no password.
func ParseDatabase(url string) (Database, error) {
	const use = "use sqlite:FILE or postgres://USER@HOST/DATABASE"
	scheme, rest, found := strings.Cut(url, ":")
	switch {
	case strings.ContainsAny(scheme, "=@;") || !found && strings.Contains(url, " "):
		return Database{}, errors.New("this is no URL: " + use)
	case !found:
		return Database{}, fmt.Errorf("%.40q names no database: %s", url, use)
	case scheme == "sqlite" && (rest == "" || strings.HasPrefix(rest, "//")):
		return Database{}, errors.New("write the file as it is, such as sqlite:troupe.db or sqlite:/var/lib/troupe.db")
	case scheme == "sqlite", scheme == "cassandra":
		return Database{driver: scheme, url: &url}, nil
	case scheme != "postgres" && scheme != "postgresql":
		return Database{}, fmt.Errorf("%.40q is unknown: %s", scheme, suggest(scheme, []string{"sqlite", "postgres", "cassandra"}, use))
	case !strings.HasPrefix(rest, "//"):
		return Database{}, fmt.Errorf("write // behind %s:, as in postgres://USER@HOST/DATABASE", scheme)
	}
	return Database{driver: "postgres", url: &url}, nil
}

// String returns the URL without its password and parameters.
func (d Database) String() string {
	switch d.driver {
	case "":
		return "none"
	case "sqlite":
		return *d.url
	}
	return dsn.Public(*d.url)
}

// Open connects. The program must import the store's package. Open refuses to create a file or schema
// unless its name is plain, without the parameters of a URL or the quotes of an env file.
func (d Database) Open(ctx context.Context) (store.Store, error) {
	if err := d.linked(); err != nil {
		return nil, err
	}
	if err := d.checkNewName(ctx); err != nil {
		return nil, err
	}
	open := d.opener().Open
	if d.noMigrate {
		open = d.opener().OpenExisting
	}
	s, err := open(ctx, *d.url)
	if err != nil {
		return nil, err // s may hold a nil pointer
	}
	return s, nil
}

// plainName matches the names that a new file or schema may have: words with a space, an apostrophe or a dollar sign
// between them. A few more characters may separate the words before a file's first dot, where
// they cannot begin a comment or a parameter.
var plainName = regexp.MustCompile(strings.ReplaceAll(`^(?:W+(?:(?:[ '#&~]|, ?)W+)*\.)?(?:(?:W|[./])(?:[ '][\pL\pN(]| ?\$ ?\p{Ll})*)*$`,
	"W", `(?:[\pL\pM\pN_+@()\[\]-]|\d(?::\d+)+)`))

func (d Database) checkNewName(ctx context.Context) error {
	newName := d.opener().NewName
	if newName == nil {
		return nil
	}
	name, err := newName(ctx, *d.url, func(name string) bool { return !plainName.MatchString(name) })
	if name == "" {
		return err
	}
	return fmt.Errorf(`the file or schema %q has no store, and the name of a new one may have letters, digits, ._-+@()[] and spaces between words: `+
		`remove any parameter, and any quote, comment or variable from an env file, or create the store with "troupe migrate" if the name is right%.0w`, dsn.Mask(name), store.ErrBadArgument)
}

// setSchema adds the schema to a PostgreSQL URL.
func (d *Database) setSchema(schema string) error {
	location, query, _ := strings.Cut(*d.url, "?")
	params, _ := url.ParseQuery(query) // the driver reports a malformed one
	if params.Has(drivers.SchemaParameter) && params.Get(drivers.SchemaParameter) != schema {
		return fmt.Errorf("the URL has another %s: set it once", drivers.SchemaParameter)
	}
	param := drivers.SchemaParameter + "=" + strings.ReplaceAll(url.QueryEscape(schema), "+", "%20")
	d.url = new(location + "?" + strings.TrimSuffix(param+"&"+query, "&"))
	return nil
}

func (d Database) opener() drivers.Store {
	s := drivers.Stores[d.driver]
	if d.login == nil || s.WithLogin == nil {
		return s
	}
	return s.WithLogin(d.login)
}

func (d Database) linked() error {
	if d.driver == "" {
		return errors.New("there is no database")
	}
	if _, ok := drivers.Stores[d.driver]; !ok {
		return notLinked("store/" + d.driver)
	}
	return nil
}

func notLinked(pkg string) error {
	return fmt.Errorf(`the program does not link %s: add import _ "github.com/troupe-go/troupe/%s"`, pkg, pkg)
}
