package main

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Orders and payments store their request's key, as Troupe does. There are no foreign keys, since Troupe has none.
const schema = `
CREATE TABLE warehouse (w int PRIMARY KEY, tax int, ytd bigint, address text);
CREATE TABLE district (w int, d int, tax int, ytd bigint, next int, address text, PRIMARY KEY (w, d));
CREATE TABLE customer (w int, d int, c int, last text, first text, data text, bad bool, discount int, balance bigint, paid bigint, payments int, deliveries int, PRIMARY KEY (w, d, c));
CREATE INDEX ON customer (w, d, last, first);
CREATE TABLE item (i int PRIMARY KEY, price int, data text);
CREATE TABLE stock (w int, i int, quantity int, ytd int, orders int, remote int, data text, PRIMARY KEY (w, i));
CREATE TABLE orders (w int, d int, o int, c int, carrier int, count int, key text UNIQUE, PRIMARY KEY (w, d, o));
CREATE INDEX ON orders (w, d, c, o);
CREATE TABLE waiting (w int, d int, o int, PRIMARY KEY (w, d, o));
CREATE TABLE line (w int, d int, o int, n int, i int, supply int, quantity int, amount int, info text, delivered bool, PRIMARY KEY (w, d, o, n));
CREATE TABLE history (key text PRIMARY KEY, w int, d int, cw int, cd int, c int, amount int)`

// onSQL uses prepared statements, READ COMMITTED and row locks, in the order of the specification. It sorts an order's lines, or it would deadlock.
type onSQL struct {
	pool     *pgxpool.Pool
	batched  bool // statements that need no result of each other share a request
	requests atomic.Int64
}

type session struct {
	*onSQL
	ctx   context.Context
	conn  *pgxpool.Conn
	batch pgx.Batch
	err   error
}

func into(dest ...any) []any { return dest }

// run has filled dest from the statement's last row, if there is one, after the next flush.
func (s *session) run(dest []any, sql string, args ...any) {
	scan := func(rows pgx.Rows) error { return only(pgx.ForEachRow(rows, dest, func() error { return nil })) }
	if s.batched {
		s.batch.Queue(sql, args...).Query(scan)
	} else if s.err == nil {
		s.requests.Add(1)
		rows, _ := s.conn.Query(s.ctx, sql, args...)
		s.err = scan(rows)
	}
}

func (s *session) flush() {
	if s.batch.Len() > 0 && s.err == nil {
		s.requests.Add(1)
		s.err, s.batch = s.conn.SendBatch(s.ctx, &s.batch).Close(), pgx.Batch{}
	}
}

func (db *onSQL) do(ctx context.Context, kind int, r Request) (n int, _ error) {
	conn, err := db.pool.Acquire(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Release()
	s := &session{onSQL: db, ctx: ctx, conn: conn}
	if kind == orderStatus {
		s.run(nil, `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY`)
	} else {
		s.run(nil, `BEGIN`)
	}
	[...]func(Request, *int){s.order, s.pay, s.status, s.deliver, s.lowStock}[kind](r, &n)
	s.run(nil, `COMMIT`)
	s.flush()
	if s.err != nil {
		_, _ = conn.Exec(ctx, `ROLLBACK`)
	}
	return n, s.err
}

func (s *session) order(r Request, total *int) {
	var tax, localTax, discount, number int
	sortLines(r.Lines)
	s.run(into(&tax, new(string)), `SELECT tax, address FROM warehouse WHERE w = $1`, r.W)
	s.run(into(&localTax, &number), `UPDATE district SET next = next + 1 WHERE w = $1 AND d = $2 RETURNING tax, next - 1`, r.W, r.D)
	s.run(into(&discount), `SELECT discount FROM customer WHERE w = $1 AND d = $2 AND c = $3`, r.W, r.D, r.C)
	for i, l := range r.Lines {
		s.run(into(&r.Lines[i].Amount, new(string)), `SELECT price * $2, data FROM item WHERE i = $1`, l.Item, l.Quantity)
		s.run(into(&r.Lines[i].Info), `UPDATE stock SET quantity = quantity - $3 + CASE WHEN quantity - $3 < 10 THEN 91 ELSE 0 END, ytd = ytd + $3, orders = orders + 1, remote = remote + $4
			WHERE w = $1 AND i = $2 RETURNING substr(data, $5, 24)`, l.Supply, l.Item, l.Quantity, min(1, l.Supply^r.W), 1+24*r.D)
	}
	s.flush()
	s.run(nil, `INSERT INTO orders VALUES ($1, $2, $3, $4, 0, $5, $6)`, r.W, r.D, number, r.C, len(r.Lines), r.Key)
	s.run(nil, `INSERT INTO waiting VALUES ($1, $2, $3)`, r.W, r.D, number)
	for i, l := range r.Lines {
		*total += l.Amount
		if l.Amount == 0 && s.err == nil {
			s.err = errNoItem
		}
		s.run(nil, `INSERT INTO line VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, false)`, r.W, r.D, number, i, l.Item, l.Supply, l.Quantity, l.Amount, l.Info)
	}
	*total = *total * (10000 - discount) * (10000 + tax + localTax) / 1e8
}

func (s *session) choose(r *Request) {
	if r.Last != "" {
		var found []int
		s.run(into(&found), `SELECT ARRAY(SELECT c FROM customer WHERE w = $1 AND d = $2 AND last = $3 ORDER BY first)`, r.CW, r.CD, r.Last)
		s.flush()
		if s.err == nil {
			r.C = found[(len(found)-1)/2]
		}
	}
}

func (s *session) pay(r Request, balance *int) {
	s.run(into(new(string)), `UPDATE warehouse SET ytd = ytd + $2 WHERE w = $1 RETURNING address`, r.W, r.Amount)
	s.run(into(new(string)), `UPDATE district SET ytd = ytd + $3 WHERE w = $1 AND d = $2 RETURNING address`, r.W, r.D, r.Amount)
	s.choose(&r)
	s.run(into(balance), `UPDATE customer SET balance = balance - $4, paid = paid + $4, payments = payments + 1, data = CASE WHEN bad THEN left($4::text || data, 500) ELSE data END
		WHERE w = $1 AND d = $2 AND c = $3 RETURNING balance`, r.CW, r.CD, r.C, r.Amount)
	s.run(nil, `INSERT INTO history VALUES ($1, $2, $3, $4, $5, $6, $7)`, r.Key, r.W, r.D, r.CW, r.CD, r.C, r.Amount)
}

func (s *session) status(r Request, count *int) {
	var number int
	var l Line
	s.choose(&r)
	s.run(into(new(int)), `SELECT balance FROM customer WHERE w = $1 AND d = $2 AND c = $3`, r.W, r.D, r.C)
	s.run(into(&number, count), `SELECT o, count FROM orders WHERE w = $1 AND d = $2 AND c = $3 ORDER BY o DESC LIMIT 1`, r.W, r.D, r.C)
	s.flush()
	s.run(into(&l.Item, &l.Supply, &l.Quantity, &l.Amount, &l.Delivered), `SELECT i, supply, quantity, amount, delivered FROM line WHERE w = $1 AND d = $2 AND o = $3`, r.W, r.D, number)
}

func (s *session) deliver(r Request, n *int) {
	var numbers, people, amounts [districts]int
	for d := range districts {
		s.run(into(&numbers[d]), `DELETE FROM waiting WHERE w = $1 AND d = $2 AND o = (SELECT o FROM waiting WHERE w = $1 AND d = $2 ORDER BY o LIMIT 1 FOR UPDATE) RETURNING o`, r.W, d)
	}
	s.flush()
	for d, o := range numbers {
		if o > 0 {
			s.run(into(&people[d]), `UPDATE orders SET carrier = $4 WHERE w = $1 AND d = $2 AND o = $3 RETURNING c`, r.W, d, o, r.Amount)
			s.run(into(&amounts[d]), `WITH l AS (UPDATE line SET delivered = true WHERE w = $1 AND d = $2 AND o = $3 RETURNING amount) SELECT sum(amount) FROM l`, r.W, d, o)
		}
	}
	s.flush()
	for d, o := range numbers {
		if o > 0 {
			*n++
			s.run(nil, `UPDATE customer SET balance = balance + $4, deliveries = deliveries + 1 WHERE w = $1 AND d = $2 AND c = $3`, r.W, d, people[d], amounts[d])
		}
	}
}

func (s *session) lowStock(r Request, n *int) {
	var next int
	s.run(into(&next), `SELECT next FROM district WHERE w = $1 AND d = $2`, r.W, r.D)
	s.flush()
	s.run(into(n), `SELECT count(*) FROM stock WHERE w = $1 AND quantity < $4 AND i = ANY (ARRAY(SELECT i FROM line WHERE w = $1 AND d = $2 AND o >= $3 - 20 AND o < $3))`, r.W, r.D, next, r.Amount)
}

func (db *onSQL) fill(all *data) error {
	tables, bg := map[string][][]any{}, context.Background()
	add := func(table, key string, values ...any) {
		var row []any
		for part := range strings.SplitSeq(key, "-") {
			n, _ := strconv.Atoi(part)
			row = append(row, n)
		}
		tables[table] = append(tables[table], append(row, values...))
	}
	for key, w := range all.warehouses {
		add("warehouse w tax ytd address", key, w.Tax, 0, w.Address)
	}
	for key, d := range all.districts {
		add("district w d tax ytd next address", key, d.Tax, 0, d.Next, d.Address)
	}
	for key, c := range all.customers {
		add("customer w d c last first data bad discount balance paid payments deliveries", key, c.Last, c.First, c.Data, c.BadCredit, c.Discount, 0, 0, 0, 0)
	}
	for key, i := range all.items {
		add("item i price data", key, i.Price, i.Data)
	}
	for key, s := range all.stock {
		add("stock w i quantity ytd orders remote data", key, s.Quantity, 0, 0, 0, s.Data)
	}
	for key := range all.waiting {
		add("waiting w d o", key)
	}
	for key, o := range all.orders {
		add("orders w d o c carrier count key", key, o.C, o.Carrier, o.Count, key)
		for n, l := range o.Lines {
			add("line w d o n i supply quantity amount info delivered", key, n, l.Item, l.Supply, l.Quantity, l.Amount, l.Info, l.Delivered)
		}
	}
	_, err := db.pool.Exec(bg, schema)
	for table, rows := range tables {
		names := strings.Fields(table)
		err = errors.Join(err, only(db.pool.CopyFrom(bg, names[:1], names[1:], pgx.CopyFromRows(rows))))
	}
	return errors.Join(err, only(db.pool.Exec(bg, `ANALYZE`)))
}

func (db *onSQL) dump() (all *data, err error) {
	all = newData()
	var v [8]int
	read := func(columns, from string, f func()) {
		rows, _ := db.pool.Query(context.Background(), "SELECT "+columns+" FROM "+from)
		var dest []any
		for i := range strings.Count(columns, ",") + 1 {
			dest = append(dest, &v[i])
		}
		err = errors.Join(err, only(pgx.ForEachRow(rows, dest, func() error { f(); return nil })))
	}
	read("w, ytd", "warehouse", func() { all.warehouses[id(v[0])] = Warehouse{YTD: v[1]} })
	read("w, d, ytd, next", "district", func() { all.districts[id(v[:2]...)] = District{YTD: v[2], Next: v[3]} })
	read("w, d, c, balance, paid, deliveries", "customer", func() { all.customers[id(v[:3]...)] = Customer{Balance: v[3], Paid: v[4], Deliveries: v[5]} })
	read("w, i, ytd", "stock", func() { all.stock[id(v[:2]...)] = Stock{YTD: v[2]} })
	read("w, d, o", "waiting", func() { all.waiting[id(v[:3]...)] = true })
	read("w, d, cw, cd, c, amount", "history", func() { all.history[strconv.Itoa(len(all.history))] = History{v[0], v[1], v[2], v[3], v[4], v[5]} })
	read("w, d, o, c, carrier, count", "orders", func() { all.orders[id(v[:3]...)] = Order{v[0], v[1], v[2], v[3], v[4], v[5], nil} })
	read("w, d, o, i, supply, quantity, amount, delivered::int", "line", func() {
		o := all.orders[id(v[:3]...)]
		o.Lines = append(o.Lines, Line{v[3], v[4], v[5], v[6], "", v[7] == 1})
		all.orders[id(v[:3]...)] = o
	})
	return all, err
}

func (db *onSQL) counters() counts { return counts{"requests": float64(db.requests.Load())} }
