//go:build full || acceptance

package swarm

import "strings"

// A bank is the outside world. It records charges, reservations, shipments and their reversals, each once for its key.
type bank struct {
	keys     map[string]bool
	balances map[[2]string]balance // by the order or payment, and the effect
}

type balance struct{ made, undone int }

func (b balance) standing() int { return b.made - b.undone }

func newBank() bank { return bank{map[string]bool{}, map[[2]string]balance{}} }

// book records an effect such as "charge", or "undo charge", which does nothing unless a charge stands.
func (b bank) book(key, subject, what string) (isNew bool) {
	if b.keys[key] {
		return false
	}
	b.keys[key] = true
	effect, undoes := strings.CutPrefix(what, "undo ")
	sum := b.balances[[2]string{subject, effect}]
	if undoes {
		sum.undone = min(sum.undone+1, sum.made)
	} else {
		sum.made++
	}
	b.balances[[2]string{subject, effect}] = sum
	return true
}

func (l *lifetime) balance(subject, effect string) (b balance) {
	l.locked(func() { b = l.bank.balances[[2]string{subject, effect}] })
	return b
}
