// Package reserved gives Troupe's own packages access to the replicated keys whose names begin with
// "troupe.". Applications cannot import it.
package reserved

// Option is the replica.Option that allows such a name. Package replica sets it when it is
// initialized.
var Option any
