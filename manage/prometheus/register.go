package prometheus

import "github.com/troupe-go/troupe/internal/operations/exporters"

// Importing this package makes package app serve /metrics.
func init() { exporters.Metrics = Handler }
