// Package deploytest deploys changed application code over stored data, checks it beforehand, and
// rolls it back.
package deploytest
