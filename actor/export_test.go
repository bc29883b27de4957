package actor

import "github.com/troupe-go/troupe/internal/basics/cell"

// Workers counts the goroutines that run behaviors.
func Workers(s *System) int { return s.runtime.Workers() }

// Watchers counts the watches of the actor of ref.
func Watchers[M any](ref Ref[M]) int { return cell.Family{Core: ref.door.(anyCell).base()}.Watchers() }
