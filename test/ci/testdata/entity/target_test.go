package sample

func TestTarget(t *testing.T) { t.Skip("run make other") }
