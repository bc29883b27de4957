package sample

func TestGroup(t *testing.T) { start(t) }

func start(t *testing.T) { tier.Need(t, tier.Faults) }
