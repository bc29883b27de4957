package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// chart draws the median ratios on a logarithmic axis from a quarter to four.
func chart(all []outcome) string {
	const width, top, pitch, even, doubling = 970, 50, 24, 730, 85
	x := func(ratio float64) int { return even + int(math.Round(doubling*math.Log2(ratio))) }
	bottom := top + pitch*len(all)
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%[1]d" font-family="sans-serif" font-size="13" fill="#222">`, width, bottom+30)
	line(`<title>Troupe's result as a multiple of its peer's</title>`)
	line(`<rect width="100%%" height="100%%" fill="#fff"/>`)
	line(`<g font-weight="bold"><text x="10" y="30">Work</text><text x="365" y="30">Peer</text>`)
	line(`<text x="%d" y="30" text-anchor="end" fill="#b45309">Peer is better</text><text x="%d" y="30" fill="#1d63b5">Troupe is better</text></g>`, even-10, even+10)
	for _, tick := range []float64{0.25, 0.5, 1, 2, 4} {
		line(`<path d="M%d %dV%d" stroke="#ddd"/><text x="%[1]d" y="%[4]d" text-anchor="middle">%g×</text>`, x(tick), top-6, bottom, bottom+18, tick)
	}
	for i, c := range all {
		y, shown := top+pitch*i, min(max(c.ratio, 0.25), 4)
		color, labelAt := "#1d63b5", x(shown)+6
		if c.ratio < 1 {
			color, labelAt = "#b45309", even+6
		}
		if !c.won() && !c.lost() {
			color = "#999"
		}
		tip := 0 // a bar that leaves the axis ends in a point
		if shown != c.ratio {
			tip = int(math.Copysign(10, c.ratio-1))
			labelAt += max(tip, 0)
		}
		line(`<text x="10" y="%d">%s</text><text x="365" y="%[1]d" fill="#555">%[3]s</text>`, y+13, html.EscapeString(c.Work), html.EscapeString(c.Peer))
		line(`<path d="M%d %dH%dl%d 8l%d 8H%[1]dz" fill="%[6]s"/><text x="%d" y="%d">%s×</text>`, even, y, x(shown), tip, -tip, color, labelAt, y+13, c.Ratio())
	}
	line(`<path d="M%d %dV%d" stroke="#222"/>`, even, top-6, bottom)
	line(`</svg>`)
	return b.String()
}
