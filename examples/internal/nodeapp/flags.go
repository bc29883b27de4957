// Package nodeapp has the flags and HTTP servers that the examples' node commands share.
package nodeapp

import (
	"flag"
	"fmt"

	"github.com/troupe-go/troupe/store/dsn"
)

// FirstPort is the default cluster port of node 0.
const FirstPort = 25520

// AddressFlags declares -http, -manage and -listen, with loopback defaults for node i.
func AddressFlags(s *flag.FlagSet, i int, serves string, http, manage, listen *string) {
	local := func(first int) string { return fmt.Sprint("127.0.0.1:", first+i) }
	s.StringVar(http, "http", local(8080), "`address` of "+serves)
	s.StringVar(manage, "manage", local(8551), "`address` of the management API")
	s.StringVar(listen, "listen", local(FirstPort), "`address` for other nodes")
}

// A UsageError is a mistake on the command line. Its text hides passwords in quoted arguments.
type UsageError struct{ Err error }

func (e UsageError) Error() string { return dsn.Mask(e.Err.Error()) }

// BadUsage formats a UsageError.
func BadUsage(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }
