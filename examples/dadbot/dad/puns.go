package dad

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
)

// puns has the words that each pun fits, and its text. Their numbers are stored, so the order is fixed.
var puns = [...]struct{ words, text string }{
	{"udp packet", "I would tell you a UDP joke, but I could not be sure that you get it."},
	{"tcp route", "I would tell you a TCP joke, but I would have to repeat it until you nod."},
	{"node consensus", "Why did the two nodes break up? They could not reach a consensus."},
	{"gossip consistent", "My favourite gossip is eventually consistent."},
	{"leader commit majority", "I told the leader a joke. He said he would commit to laughing once the majority did."},
	{"naming name", "There are two hard things: naming, exactly-once jokes, and exactly-once jokes."},
	{"actor message", "Why do actors never argue? They only pass each other messages."},
	{"deadlock lock", "I have a joke about a deadlock, but I am waiting for you to laugh first."},
	{"shard hash", "The shard moved out. It said it needed more room to hash things out."},
	{"cache", "I wanted to tell a cache joke, but you have heard it. Or have you?"},
	{"heartbeat", "Why was the heartbeat so calm? It took everything one second at a time."},
	{"clock bar", "A vector clock walks into a bar. The bartender cannot say whether it came before the other guests."},
	{"stairs brain split", "I do not trust stairs or split brains: both are up to something, and so are both halves."},
	{"mailbox mail", "My mailbox is bounded. My puns, sadly for you, are not."},
	{"quorum lunch", "What does a quorum order for lunch? Whatever more than half of them agree on."},
	{"balancer load shopping", "I asked the load balancer to carry the shopping. It gave me one bag and a round-robin."},
	{"goroutine yield", "Why did the goroutine stay calm? It knew how to yield."},
	{"timeout kid", "A timeout is what I gave the kids, and what they gave my jokes."},
	{"idempotence book", "I am reading a book about idempotence. I can not put it down twice."},
	{"leader term", "Old leaders never die. They only lose their terms."},
	{"late latency", "Let me know if this joke arrives late. Better latent than never."},
	{"singleton cluster mother", "I used to be a singleton. Then I met your mother and we became a cluster."},
}

// Pun returns the n-th pun, counted from 0. Numbered variants follow the list, so no two are equal.
func Pun(n int) string {
	text := puns[n%len(puns)].text
	if round := n / len(puns); round > 0 {
		text += " (take " + strconv.Itoa(round+1) + ")"
	}
	return text
}

// A repertoire knows which puns a chat has not heard. Only next is stored or handed over, so a
// successor leaves out the skipped puns, and never repeats one. The actor and its job share it.
type repertoire struct {
	mu      sync.Mutex
	next    int   // no pun from this number on has been told
	skipped []int // lower numbers that were passed over for a better fit
}

// generator returns the default Generator. custom is Config.Pun.
func (r *repertoire) generator(think time.Duration, custom func(int) (string, error)) Generator {
	return func(ctx context.Context, batch []Said, _ []string) (string, error) {
		sleep(ctx, think)
		if err := ctx.Err(); err != nil {
			return "", err
		}
		if custom != nil {
			return custom(r.end())
		}
		return Pun(bestFit(r.untold(), batch)), nil
	}
}

// bestFit returns the first of the puns that fits a word of the batch, or else the first one.
func bestFit(numbers []int, batch []Said) int {
	said := map[string]bool{}
	for _, m := range batch {
		for word := range strings.FieldsFuncSeq(strings.ToLower(m.Text), func(r rune) bool { return !unicode.IsLetter(r) }) {
			said[word] = true
		}
	}
	wasSaid := func(word string) bool { return said[word] || said[word+"s"] }
	fits := func(n int) bool { return slices.ContainsFunc(strings.Fields(puns[n%len(puns)].words), wasSaid) }
	return numbers[max(0, slices.IndexFunc(numbers, fits))]
}

// untold returns the rest of the current round through the list, or else all of the next round.
func (r *repertoire) untold() []int {
	r.mu.Lock()
	defer r.mu.Unlock()
	numbers := slices.Clone(r.skipped)
	for n := r.next; n%len(puns) != 0 || len(numbers) == 0; n++ {
		numbers = append(numbers, n)
	}
	return numbers
}

// numberOf returns the number of an untold pun. Any other joke counts as the next one.
func (r *repertoire) numberOf(joke string) int {
	for _, n := range r.untold() {
		if Pun(n) == joke {
			return n
		}
	}
	return r.end()
}

func (r *repertoire) markTold(number int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ; r.next <= number; r.next++ {
		r.skipped = append(r.skipped, r.next)
	}
	r.skipped = slices.DeleteFunc(r.skipped, func(n int) bool { return n == number })
}

// skipTo records that a predecessor may have told any pun below a number.
func (r *repertoire) skipTo(next int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next, r.skipped = max(r.next, next), nil
}

func (r *repertoire) end() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.next
}
