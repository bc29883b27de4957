package runhook

import "github.com/troupe-go/troupe/internal/work"

// Undeclared returns the workflows that have unfinished runs although no member declares them, by
// name, as last seen by n. Each value has the methods List and Find of a workflow.Manager. The first
// call starts the search. Package workflow sets it when it is initialized.
var Undeclared func(n work.Node) map[string]any
