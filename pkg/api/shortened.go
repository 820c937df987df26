package api

import "strings"

// Shortened returns a text within limit bytes, which ends with "..." if it was longer. The cut is between words if there
// are several: passwords are hidden by their whole value, so a part of one would be shown.
func Shortened(text string, limit int) string {
	const mark = "..."
	if len(text) <= limit {
		return text
	}
	end := limit - len(mark)
	if between := strings.LastIndexAny(text[:end+1], " \t\n\""); between > 0 {
		end = between
	}
	return strings.ToValidUTF8(text[:end], "") + mark
}
