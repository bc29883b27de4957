package postgres

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// An encodedScript is a script in the form that the server gets: some portals, and then one query. It does no I/O.
//
// Text and bytes may belong to the application's users, and the server logs the text of a query that fails. It does not log
// the parameters of a portal which that query runs, so the values travel in portals:
//   - A call is a portal, and the query fetches its rows.
//   - Any other statement reads its values from settings of the transaction, which one portal sets first. It cannot be
//     a portal itself, because it would lock its tables and take its snapshot before the query has arrived.
//
// Numbers and each [literal] are in the query.
type encodedScript struct {
	schema    string // quoted
	query     []byte
	results   []*result // one for each statement of the query
	portals   []portal
	variables variables
}

// queryBuffers holds the buffers of queries, which are frequent and can be long.
var queryBuffers = sync.Pool{New: func() any { return new([]byte) }}

// newEncodedScript returns an empty script. Call addVariables after its last statement, and release when it has been sent.
func newEncodedScript(schema string) *encodedScript {
	return &encodedScript{schema: schema, query: *queryBuffers.Get().(*[]byte)}
}

// addVariables makes the query begin by setting its variables.
func (e *encodedScript) addVariables() {
	if len(e.variables.numbers) == 0 {
		return
	}
	p := e.variables.portal()
	e.portals = append(e.portals, p)
	e.query = slices.Insert(e.query, 0, []byte("MOVE ALL IN "+p.name+";\n")...)
	e.results = slices.Insert(e.results, 0, new(result))
}

func (e *encodedScript) release() {
	if query := e.query[:0]; cap(query) <= 1<<20 {
		queryBuffers.Put(&query)
	}
	e.query = nil
}

// addText adds a statement that has no arguments.
func (e *encodedScript) addText(sql string) {
	e.query = append(append(e.query, sql...), ";\n"...)
	e.results = append(e.results, new(result))
}

func (e *encodedScript) add(s *statement) {
	if s.isCall {
		p := newPortal("call"+strconv.Itoa(len(e.portals)), e.schema, s)
		e.portals = append(e.portals, p)
		e.query = append(append(e.query, "FETCH ALL IN "...), p.name...)
	} else {
		e.query = expand(e.query, s.sql, s.args, e.appendArgument)
	}
	e.query = append(e.query, ";\n"...)
	e.results = append(e.results, &s.result)
}

// expand appends sql to b, with each of $1 to $9 replaced by what appendArgument makes of that argument.
func expand(b []byte, sql string, args []any, appendArgument func([]byte, any) []byte) []byte {
	for {
		text, rest, found := strings.Cut(sql, "$")
		b = append(b, text...)
		if !found {
			return b
		}
		b, sql = appendArgument(b, args[rest[0]-'1']), rest[1:]
	}
}

func (e *encodedScript) appendArgument(b []byte, value any) []byte {
	switch v := value.(type) {
	case string:
		return e.variables.appendText(b, v)
	case []byte: // the subquery decodes it once, and not for each row
		b = e.variables.appendText(append(b, "(SELECT decode("...), hex.EncodeToString(v))
		return append(b, ", 'hex'))"...)
	case column: // the statement has the cast
		return e.variables.appendText(b, string(v.array()))
	case []string:
		return append(e.appendArgument(b, textColumn(v)), "::text[]"...)
	case []int64:
		return append(e.appendArgument(b, intColumn(v)), "::bigint[]"...)
	case fragment:
		return expand(b, v.sql, v.args, e.appendArgument)
	case literal:
		return v.appendQuoted(b)
	case int:
		return e.appendArgument(b, int64(v))
	case int64:
		return append(e.appendArgument(b, number(v)), "::bigint"...)
	case number:
		return append(strconv.AppendInt(append(b, '\''), int64(v), 10), '\'')
	case boolean:
		return strconv.AppendBool(b, bool(v))
	case time.Duration:
		return fmt.Appendf(b, `'%d seconds %d microseconds'::interval`, v/time.Second, (v % time.Second).Microseconds())
	default:
		panic(fmt.Sprintf("postgres: no SQL argument for %T", value))
	}
}

// variables are the settings through which a query gets its values. They end with the transaction.
type variables struct {
	numbers map[string]int64 // by value, from 1
	values  column
}

// appendText appends an expression for a text.
func (v *variables) appendText(b []byte, value string) []byte {
	n, known := v.numbers[value]
	if !known {
		if v.numbers == nil {
			v.numbers = map[string]int64{}
		}
		n = int64(len(v.numbers) + 1)
		v.numbers[value] = n
		v.values.text(value)
	}
	return append(strconv.AppendInt(append(b, "current_setting('troupe.v"...), n, 10), "')"...)
}

// portal returns the portal that sets the variables.
func (v *variables) portal() portal {
	p := portal{name: "variables", sql: `SELECT set_config('troupe.v' || n, value, true) FROM unnest($1::text[]) WITH ORDINALITY v(value, n)`}
	p.bind(textFormat, v.values.array())
	return p
}

// A literal is text that is written into the query, where the server may log it. It is for settings and names that
// the configuration gives, since SET and DO accept no expression.
type literal string

// appendQuoted escapes quotes, backslashes and all bytes outside printable ASCII by number, so
// neither standard_conforming_strings nor client_encoding affects where the literal ends.
func (l literal) appendQuoted(b []byte) []byte {
	b = append(b, `E'`...)
	for i := range len(l) {
		if c := l[i]; c < ' ' || c > '~' || c == '\'' || c == '\\' {
			b = hex.AppendEncode(append(b, `\x`...), []byte{c})
		} else {
			b = append(b, c)
		}
	}
	return append(b, '\'')
}

// milliseconds returns the value for a setting that is a time limit.
func milliseconds(d time.Duration) literal {
	return literal(strconv.FormatInt(max(d.Milliseconds(), 1), 10))
}

// plainQuery returns the text of a statement whose arguments are all numbers and literals.
func plainQuery(sql string, args ...any) string {
	return string(expand(nil, sql, args, new(encodedScript).appendArgument))
}
