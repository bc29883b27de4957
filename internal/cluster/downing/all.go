package downing

// DownAll implements sbr.DownAll, which documents it.
type DownAll struct{}

// Name is "down-all".
func (DownAll) Name() string { return "down-all" }

func (DownAll) choose(*sides) verdict {
	return verdict{action: DownEverybody, reason: "the strategy downs everybody when anybody is unreachable"}
}
