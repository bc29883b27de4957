//go:build acceptance

package main

import (
	"testing"

	"github.com/troupe-go/troupe/internal/testing/servertest"
)

func TestKafkaItselfDeliversEachRecordThroughCrashes(t *testing.T) {
	consumeThroughCrashes(t, servertest.StartKafka(t))
}
