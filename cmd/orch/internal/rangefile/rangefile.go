// Package rangefile reads lists of addresses in the forms in which they are published: text, CSV and JSON.
//
// A line that is not understood is an error, because an error page could otherwise replace a list. Only the title and
// the headings of a table are skipped.
package rangefile

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/input"
)

// File is the content of a list.
type File struct {
	Ranges []netip.Prefix // masked; may repeat
	// Skipped has the lines with text that gave no range. Comments and the main row of headings are not among them.
	Skipped []Line
	// OpenEnded is true for text without a final newline. An interrupted download is such a text.
	OpenEnded bool
}

// Line is a line of a file. The first one has the number 1.
type Line struct {
	Number int
	Text   string
}

// mostRanges ends the reading of an oversized file early. It leaves room for duplicates.
const mostRanges = 5 * api.MaxListRanges

var errTooMany = fmt.Errorf("it has more than %d ranges, and a list takes %d: use an aggregated version of the list", mostRanges, api.MaxListRanges)

// Parse reads a file. An error names the line, if a line is the cause.
func Parse(data []byte) (File, error) {
	text := input.Text(data)
	start := strings.TrimSpace(text)
	switch {
	case strings.HasPrefix(text, "\x1f\x8b"), strings.HasPrefix(text, "PK\x03\x04"):
		return File{}, errors.New("it is compressed: unpack it first")
	case strings.HasPrefix(start, "<"):
		return File{}, lineError(text, strings.Index(text, "<"), errors.New("this is a web page, not a list of addresses: check the download"))
	case strings.HasPrefix(start, "{"), strings.HasPrefix(start, "["), start == "null":
		ranges, err := parseJSON(text)
		return File{Ranges: ranges}, err
	}
	return parseText(text)
}

// lineError adds the number of the line at an offset of the text.
func lineError(text string, offset int, err error) error {
	offset = max(0, min(offset, len(text)))
	return fmt.Errorf("line %d: %w", 1+strings.Count(text[:offset], "\n"), err)
}

// parseEntry reads an address, a range, or FIRST-LAST. It returns nil if the word is none of these.
func parseEntry(word string) []netip.Prefix {
	if from, to, isSpan := strings.Cut(word, "-"); isSpan {
		return parseSpan(from, to)
	}
	if r, err := api.ParseClients(word); err == nil {
		return []netip.Prefix{r}
	}
	return nil
}

// parseSpan returns the fewest ranges with the addresses from one to another. It returns nil if that is no span.
func parseSpan(from, to string) (ranges []netip.Prefix) {
	first, firstErr := netip.ParseAddr(strings.TrimSpace(from))
	last, lastErr := netip.ParseAddr(strings.TrimSpace(to))
	if firstErr != nil || lastErr != nil || first.Zone()+last.Zone() != "" {
		return nil
	}
	if first, last = first.Unmap(), last.Unmap(); first.Is4() != last.Is4() {
		return nil
	}
	for first.IsValid() && !last.Less(first) { // the highest address has no valid successor
		r := netip.PrefixFrom(first, first.BitLen())
		for r.Bits() > 0 {
			wider := netip.PrefixFrom(first, r.Bits()-1)
			if wider != wider.Masked() || last.Less(lastOf(wider)) {
				break
			}
			r = wider
		}
		ranges, first = append(ranges, r), lastOf(r).Next()
	}
	return ranges
}

func lastOf(r netip.Prefix) netip.Addr {
	bytes := r.Addr().AsSlice()
	for i := r.Bits() / 8; i < len(bytes); i++ {
		bytes[i] |= 0xff >> max(0, r.Bits()-8*i)
	}
	last, _ := netip.AddrFromSlice(bytes)
	return last
}

// notAnEntry is the error for a word that should be an entry.
func notAnEntry(word string) error {
	err := fmt.Errorf("%.60q is no address, range or FIRST-LAST", word)
	if strings.Count(word, "/") == 2 && isMeantAsEntry(word) {
		return fmt.Errorf("%w: if two files ran together here, give each as an argument of its own", err)
	}
	return err
}
