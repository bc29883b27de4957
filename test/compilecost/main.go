// Compilecost measures what it costs to compile packages of applications and of the library, with this tree and with a
// release. Run it in the root of the repository.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/troupe-go/troupe/internal/testing/compiletest"
)

var (
	release = flag.String("release", "0.11.0", "the version or commit to compare with")
	rounds  = flag.Int("rounds", 5, "compilations of each package with each version")
)

var samples = []string{
	"testdata/compile/small", "testdata/compile/large", "examples/quickstart", "testdata/compile/onemessage", "testdata/compile/twomessages",
	"internal/workflows/control", "internal/workflows/runhook", "internal/entities/txn", "deliver",
}

func main() {
	flag.Parse()
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "compilecost:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	if *rounds < 1 {
		return errors.New("-rounds must be at least 1")
	}
	work, err := os.MkdirTemp("", "troupe-release")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	released := filepath.Join(work, "source")
	if out, err := exec.CommandContext(ctx, ".ci/released", *release, released).CombinedOutput(); err != nil {
		return fmt.Errorf("extract release %s: %w\n%s", *release, err, out)
	}
	fmt.Printf("| Package | Archive | With %[1]s | Compiler CPU | With %[1]s | CPU ratio |\n|---|--:|--:|--:|--:|--:|\n", *release)
	for _, sample := range samples {
		now, then, err := compare(ctx, sample, released)
		if err != nil {
			return err
		}
		fmt.Printf("| `%s` | %.2f MB | %.2f MB | %.2f s | %.2f s | %.2f |\n", sample,
			float64(now.Archive)/1e6, float64(then.Archive)/1e6, now.CPU.Seconds(), then.CPU.Seconds(), now.CPU.Seconds()/then.CPU.Seconds())
	}
	return nil
}

// compare compiles a package with this tree and with the release in turn, and returns the medians.
func compare(ctx context.Context, sample, released string) (now, then compiletest.Cost, err error) {
	costs := map[string][]compiletest.Cost{}
	for range *rounds {
		for _, module := range []string{".", released} {
			cost, err := compiletest.Measure(ctx, module, filepath.Join(module, sample))
			if err != nil {
				return now, then, err
			}
			costs[module] = append(costs[module], cost)
		}
	}
	return median(costs["."]), median(costs[released]), nil
}

func median(costs []compiletest.Cost) compiletest.Cost {
	slices.SortFunc(costs, func(a, b compiletest.Cost) int { return cmp.Compare(a.CPU, b.CPU) })
	return costs[len(costs)/2]
}
