package postgres

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// A portal is a statement with its parameters, which is bound just before a query. Binding runs nothing and locks no table.
// The query runs the portal and commits at its end. See also [framing].
type portal struct {
	name, sql string
	values    [][]byte // nil for NULL
	formats   []int16
}

const (
	textFormat   = pgproto3.TextFormat
	binaryFormat = pgproto3.BinaryFormat
)

// newPortal encodes a statement of [script.addCall]. It names the functions' schema, because no search path is set yet.
func newPortal(name, schema string, call *statement) portal {
	const usualParameters, usualText = 32, 256
	p := portal{name: name, values: make([][]byte, 0, usualParameters), formats: make([]int16, 0, usualParameters)}
	sql := expand(make([]byte, 0, usualText), call.sql, call.args, func(b []byte, arg any) []byte {
		f := arg.(functionCall)
		b = append(append(append(b, schema...), '.'), f.name...)
		return append(p.appendParameters(append(b, '('), f.args), ')')
	})
	p.sql = string(sql)
	return p
}

// appendParameters binds a value, and appends its placeholders. The function's signature gives them their types.
func (p *portal) appendParameters(b []byte, value any) []byte {
	switch v := value.(type) {
	case argumentList:
		for _, arg := range v {
			b = append(p.appendParameters(b, arg), ',')
		}
		return b[:len(b)-1]
	case []rows:
		for _, list := range v {
			b = append(p.appendParameters(b, list), ',')
		}
		return b[:len(b)-1]
	case composite:
		return append(p.appendParameters(append(b, "ROW("...), argumentList(v)), ')')
	case []byte:
		if v == nil {
			v = []byte{}
		}
		p.bind(binaryFormat, v)
	default:
		p.bind(textFormat, parameterText(value))
	}
	return strconv.AppendInt(append(b, '$'), int64(len(p.values)), 10)
}

func (p *portal) bind(format int16, value []byte) {
	p.values, p.formats = append(p.values, value), append(p.formats, format)
}

// parameterText returns nil for NULL.
func parameterText(value any) []byte {
	switch v := value.(type) {
	case null:
		return nil
	case string:
		return append([]byte{}, v...)
	case number:
		return strconv.AppendInt(nil, int64(v), 10)
	case boolean:
		return strconv.AppendBool(nil, bool(v))
	case column:
		return v.array()
	case rows:
		return v.array()
	case [][]byte:
		var c column
		for _, data := range v {
			c = append(hex.AppendEncode(append(c, `,"\\x`...), data), '"')
		}
		return c.array()
	default:
		panic(fmt.Sprintf("postgres: no parameter for %T", value))
	}
}

// queuePortals puts portals in front of the connection's next query. It returns how many statements the server completes
// before that query, and how many BindComplete and ReadyForQuery messages it sends before it.
func queuePortals(server *pgconn.PgConn, f framing, portals []portal) (statements, acknowledgements int) {
	// Binding takes a snapshot, after which the isolation level cannot change.
	first := []string{`SET transaction_isolation = 'read committed'`}
	if client := server.ParameterStatus("client_encoding"); client == "" || client != server.ParameterStatus("server_encoding") {
		first = append(first, `SELECT `+noConversion) // the server would convert the parameters
	}
	out := server.Frontend()
	if f == inTransactionBlock {
		// Pgpool-II sends a query of several statements only to the primary. A lone BEGIN would reach a standby too.
		out.SendQuery(&pgproto3.Query{String: `BEGIN; ` + strings.Join(first, "; ")})
		bindPortals(out, portals)
		out.SendSync(&pgproto3.Sync{})
		return 1 + len(first), len(portals) + 2 // the first query and the Sync each get a ReadyForQuery
	}
	for _, sql := range first {
		out.SendParse(&pgproto3.Parse{Query: sql})
		out.SendBind(&pgproto3.Bind{})
		out.SendExecute(&pgproto3.Execute{})
	}
	bindPortals(out, portals)
	return len(first), len(first) + len(portals)
}

func bindPortals(out *pgproto3.Frontend, portals []portal) {
	for _, p := range portals {
		out.SendParse(&pgproto3.Parse{Query: p.sql})
		out.SendBind(&pgproto3.Bind{DestinationPortal: p.name, ParameterFormatCodes: p.formats, Parameters: p.values})
	}
}
