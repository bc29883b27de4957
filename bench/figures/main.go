// Command figures measures the headline figures of the manual, stores them in
// docs/benchmarks/figures.json, and generates the tables and estimates that show them. Run it from
// the repository's root. See bench/README.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	dataFile  = "docs/benchmarks/figures.json"
	trialFile = "bin/figures-trial.json"
)

func main() {
	names := flag.String("measure", "", "the sections to measure, separated by spaces, or all; without it, the pages are only generated")
	trial := flag.Bool("trial", false, "measure briefly to check the programs, and write only "+trialFile)
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *names, *trial)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "figures:", err)
		os.Exit(1)
	}
}

// run goes on after a section has failed, which then keeps its earlier figures.
func run(ctx context.Context, names string, trial bool) error {
	selected, err := selectSections(names)
	if err != nil {
		return err
	}
	data, err := readData(dataFile)
	if err != nil {
		return err
	}
	var failures []error
	for _, s := range selected {
		began := time.Now()
		err := renew(ctx, data, s, trial)
		fmt.Printf("== %s took %v\n", s.name, time.Since(began).Round(time.Second))
		if err != nil {
			fmt.Printf("== %s has failed: %v\n", s.name, err)
			failures = append(failures, fmt.Errorf("section %s keeps its earlier figures: %w", s.name, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	if !trial {
		failures = append(failures, writePages(data))
	}
	return errors.Join(failures...)
}

// renew measures a section and saves the data, provided that the pages have every figure they need.
func renew(ctx context.Context, data dataSet, s section, trial bool) error {
	result, err := s.measure(ctx, trial)
	if err != nil {
		return err
	}
	_, err = generate(data.with(s.name, result))
	if err != nil {
		return err
	}
	data[s.name] = result
	if trial {
		return data.write(trialFile)
	}
	return data.write(dataFile)
}

func writePages(data dataSet) error {
	changed, err := outdatedFiles(os.DirFS("."), data)
	if err != nil {
		return err
	}
	for name, text := range changed {
		err := os.WriteFile(name, []byte(text), 0o644)
		if err != nil {
			return err
		}
		fmt.Println("wrote", name)
	}
	return nil
}
