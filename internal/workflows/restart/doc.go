// Package restart decides which steps a run keeps when it is executed again, and returns its new
// log.
//
// A [Plan] only reads a history. The client makes one for a dry run, and the run's entity makes its
// own and stores the result, so a restart never acts on outdated steps.
//
// # Restarts and divergence
//
//   - A child decides what a request means. It knows its input, its parents and how it has ended,
//     and decides in one commit whether to answer, resume, begin again or make room for a new run.
//     The parent's Restart only reads the children first, to refuse before it changes anything. A
//     child can still be shared between that read and the request; the step then gets that run's
//     result, or ErrOtherInput.
//   - Each step's events say whether it is checked for a divergence. A skip or a restart keeps
//     steps that the next replay may never reach, and removes their mark. A single mark for the run
//     would have ended all checks at its first restart. The cost is three bytes in each event of a
//     step.
//   - The report of a run that an older release has let go on excuses its steps. A rewrite of the
//     log turns that into their marks.
//   - A call or a child stores short hashes of the encoded and the decoded argument, and a replay
//     must match one of them. That tolerates new unset fields, reordered fields and private caches.
package restart
