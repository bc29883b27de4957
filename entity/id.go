package entity

import "strings"

var (
	escapePart   = strings.NewReplacer("%", "%25", "/", "%2F")
	unescapePart = strings.NewReplacer("%25", "%", "%2F", "/")
)

// JoinID returns the ID that is made of several parts, as a gateway route with several wildcards builds it.
// It joins them with slashes, and writes % and / in a part as %25 and %2F, so different parts give
// different IDs.
func JoinID(first, second string, more ...string) string {
	id := escapePart.Replace(first) + "/" + escapePart.Replace(second)
	for _, part := range more {
		id += "/" + escapePart.Replace(part)
	}
	return id
}

// SplitID returns the parts of an ID from [JoinID].
func SplitID(id string) []string {
	parts := strings.Split(id, "/")
	for i, part := range parts {
		parts[i] = unescapePart.Replace(part)
	}
	return parts
}
