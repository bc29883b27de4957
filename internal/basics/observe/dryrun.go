package observe

// DryRun marks the node on which a deployment's check runs the application's start function. That
// node's store embeds it, and the function's context has it as a key and value. The store keeps all
// writes in memory, so only code that reaches another database or waits for the cluster must ask.
type DryRun struct{}

func (DryRun) dryRun() {}

// IsDryRun reports whether a store or a context's value has the mark.
func IsDryRun(v any) bool {
	_, is := v.(interface{ dryRun() })
	return is
}
