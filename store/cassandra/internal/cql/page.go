package cql

import "github.com/troupe-go/troupe/store/driver"

// PageRoom is how many more items and bytes a page can take. The item that exceeds the bytes is still
// taken, so that a page is never empty.
type PageRoom struct{ Items, Bytes int }

// Left reports whether the page can take another item.
func (r *PageRoom) Left() bool { return r.Items > 0 && r.Bytes > 0 }

// Use counts one item of a size.
func (r *PageRoom) Use(bytes int) { r.Items, r.Bytes = r.Items-1, r.Bytes-bytes }

// PageSize bounds the bytes of one response, given the size of the largest value.
func PageSize(largest int) int { return min(driver.MaxPage, 4*driver.PageBytes/max(1, largest)) }
