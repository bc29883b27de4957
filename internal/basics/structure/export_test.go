package structure

// CompactByRewrite is the general form of Compact.
func (s *Schema) CompactByRewrite(data []byte) []byte { return s.compactByRewrite(data) }

// CompactsInOnePass reports whether Compact needs no rewrite for data.
func (s *Schema) CompactsInOnePass(data []byte) bool {
	compact, rest := appendCompact([]byte{}, s.Root, data)
	return compact != nil && len(rest) == 0
}
