package observe

// Components has the reports of a node's optional components for the admin routes and the metrics. A component
// registers its report when it starts.
type Components struct {
	Singletons Reporters // what each singleton that the node has joined waits for
}
