package budget

import (
	"math/rand/v2"
	"strconv"
	"testing"
)

func fill(b *Budget, id string, size int) (n int) {
	for b.Take(id, size) == Granted {
		n++
	}
	return n
}

func TestBusyEntitiesLeaveAReserve(t *testing.T) {
	for _, size := range []int{10, 64 << 10} {
		b := New(100_000, 256<<20)
		for i := range 15 {
			if fill(b, strconv.Itoa(i), size) == 0 {
				t.Fatalf("size %d: an idle entity is refused behind %d busy ones", size, i)
			}
		}
		if n := b.Len(); n > 125_000 || n*size > 256<<20 {
			t.Errorf("%d messages of %d bytes were granted", n, size)
		}
	}
}

func TestEqualEntitiesGetNoReserve(t *testing.T) {
	b := New(100, 1<<20)
	for i := range 200 {
		b.Take(strconv.Itoa(i), 1)
	}
	if b.Len() != 100 {
		t.Errorf("%d granted, want 100", b.Len())
	}
}

func TestEverythingIsGivenBack(t *testing.T) {
	random, b := rand.New(rand.NewPCG(1, 1)), New(1000, 60_000)
	var sizes []int
	for range 3000 {
		size := random.IntN(100)
		b.Force(strconv.Itoa(size%5), size)
		sizes = append(sizes, size)
	}
	for _, i := range random.Perm(len(sizes)) {
		b.Give(strconv.Itoa(sizes[i]%5), sizes[i])
	}
	if b.Len() != 0 || b.bytes.used.Load() != 0 || b.entities.Load() != 0 {
		t.Errorf("left: %d messages, %d bytes, %d entities", b.Len(), b.bytes.used.Load(), b.entities.Load())
	}
}
