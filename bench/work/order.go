package work

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/google/uuid"
)

// Timeout is the deadline of every ask.
const Timeout = 30 * time.Second

// An Order is the message of all works that leave their process.
type Order struct {
	ID       uuid.UUID
	Customer string
	Total    float64
	Placed   time.Time
	Items    []Item
	Tags     map[string]string
}

// An Item is one line of an Order.
type Item struct {
	SKU      string
	Quantity int
}

// NewOrder returns the order that every system sends.
func NewOrder() Order {
	return Order{
		ID: uuid.MustParse("0192f3a4-5b6c-7d8e-9fa0-b1c2d3e4f506"), Customer: "customer-4711", Total: 149.97,
		Placed: time.Unix(1798761600, 123456789).UTC(), Items: []Item{{"lamp-01", 1}, {"bulb-e27", 4}, {"cable-2m", 2}},
		Tags: map[string]string{"channel": "web", "region": "eu-west"},
	}
}

// Complete distinguishes NewOrder from the zero Order, which only asks for a count.
func (o *Order) Complete() bool { return len(o.Items) == 3 && len(o.Tags) == 2 }

func appendText(b []byte, s string) []byte { return append(append(b, byte(len(s))), s...) }

// Pack is a hand-written encoding without field names, for the systems that have no codec.
func (o *Order) Pack(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, o.ID[:]...), math.Float64bits(o.Total))
	b = appendText(binary.BigEndian.AppendUint64(b, uint64(o.Placed.UnixNano())), o.Customer)
	b = append(b, byte(len(o.Items)), byte(len(o.Tags)))
	for _, item := range o.Items {
		b = append(appendText(b, item.SKU), byte(item.Quantity))
	}
	for key, value := range o.Tags {
		b = appendText(appendText(b, key), value)
	}
	return b
}

// Unpack reverses Pack, and trusts its input. No bytes give the zero Order.
func Unpack(b []byte) (o Order) {
	if len(b) == 0 {
		return o
	}
	take := func(n byte) (front []byte) {
		front, b = b[:n], b[n:]
		return front
	}
	text := func() string { return string(take(take(1)[0])) }
	o.ID, o.Total = uuid.UUID(take(16)), math.Float64frombits(binary.BigEndian.Uint64(take(8)))
	o.Placed, o.Customer = time.Unix(0, int64(binary.BigEndian.Uint64(take(8)))).UTC(), text()
	counts := take(2)
	o.Items, o.Tags = make([]Item, counts[0]), make(map[string]string, counts[1])
	for i := range o.Items {
		o.Items[i] = Item{text(), int(take(1)[0])}
	}
	for range counts[1] {
		key := text()
		o.Tags[key] = text()
	}
	return o
}
