package packages

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"time"
)

// Limits of one download, far above a package's needs.
const (
	maxDownload     = 1 << 30
	downloadTimeout = 30 * time.Minute
)

// openURL takes the names of the packages from SHA256SUMS, which must be in the same directory.
func openURL(ctx context.Context, location string) (*Source, error) {
	dir, err := url.Parse(location)
	if err != nil {
		return nil, err
	}
	s := &Source{location: dir.Redacted()}
	last := path.Base(dir.Path)
	_, onePackage := describe(last)
	if onePackage || last == sumsFile {
		dir = dir.JoinPath("..")
	}
	s.read = func(ctx context.Context, name string) ([]byte, error) { return download(ctx, dir.JoinPath(name)) }
	sums, err := s.read(ctx, sumsFile)
	if err != nil {
		return nil, fmt.Errorf("packages from a URL need checksums: %w", err)
	}
	if s.sums = parseSums(sums); onePackage {
		return s, s.list([]string{last})
	}
	return s, s.list(slices.Sorted(maps.Keys(s.sums)))
}

func download(ctx context.Context, u *url.URL) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	res, err := (&http.Client{Timeout: downloadTimeout}).Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("download %s: %s", u.Redacted(), res.Status)
	}
	content, err := io.ReadAll(io.LimitReader(res.Body, maxDownload))
	if err != nil {
		return nil, fmt.Errorf("download %s: %w", u.Redacted(), err)
	}
	return content, nil
}
