// Package seed gives a process the seed with which package replay has started it.
package seed

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"strconv"
)

// Variable names the environment variable that holds the seed.
const Variable = "REPLAY_SEED"

// Get returns the seed, and reports whether the process has one. A test that draws its inputs from
// this seed needs no second number to be repeated.
func Get() (seed uint64, ok bool) {
	seed, err := strconv.ParseUint(os.Getenv(Variable), 10, 64)
	return seed, err == nil
}

// Size returns the value of a constant that may shrink, and prints it if it does. One seed in three
// keeps all usual values. The others shrink a quarter or half of them.
func Size[T any](name string, usual T, small ...T) T {
	seed, ok := Get()
	quarters := rand.New(rand.NewPCG(seed, 0)).IntN(3)
	random := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(name)))))
	draw, size := random.IntN(4), small[random.IntN(len(small))]
	if !ok || draw >= quarters {
		return usual
	}
	fmt.Printf("replay: %s is %v\n", name, size)
	return size
}
