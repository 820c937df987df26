package stack

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/orch-dev/orch/tests/bench/figures"
	"github.com/orch-dev/orch/tests/images"
)

const (
	blogURL = "http://blog.internal"
	rest    = "/?rest_route=/wp/v2/"
)

//go:embed blog.yaml
var blogFile string

// mirroredBlog is the part of the blog's compose file that mirrors its volumes.
const mirroredBlog = `volumes:
  db: {x-orch: {copies: 2, size: 1g, flush: self}}
  uploads: {x-orch: {copies: 2, size: 1g}}
`

// Blog is a WordPress client that posts comments and uploads files.
type Blog struct {
	client   http.Client
	nonce    string // lets the login's cookie count for the REST API
	attempts int
	// The acknowledged texts, by the paths that show them.
	comments, uploads map[string]string
}

// InstallBlog deploys WordPress and MariaDB with a second compose file, and logs in.
func InstallBlog(ctx context.Context, c *Cluster, override string) (*Blog, error) {
	if err := c.Deploy(ctx, "blog", blogFile, override); err != nil {
		return nil, err
	}
	b := &Blog{comments: map[string]string{}, uploads: map[string]string{}}
	b.client.Jar, _ = cookiejar.New(nil)
	b.client.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return c.DialPort(ctx, "80") }}
	return b, Await(ctx, "the blog is installed", func() error { return b.install(ctx) })
}

// PowerCuts installs a mirrored blog, and returns its outages in some power cuts of the database's node.
func PowerCuts(ctx context.Context, c *Cluster, cuts int) (outages figures.Spread, _ error) {
	b, err := InstallBlog(ctx, c, mirroredBlog)
	if err != nil {
		return nil, err
	}
	for range cuts {
		outage, err := b.cut(ctx, c)
		if err != nil {
			return nil, err
		}
		outages = append(outages, outage)
		fmt.Fprintf(os.Stderr, "power cut %d: %v\n", len(outages), outage.Round(100*time.Millisecond))
	}
	return outages, b.Check(ctx)
}

// AwaitComment returns when the blog has accepted a comment.
func (b *Blog) AwaitComment(ctx context.Context) error {
	return Await(ctx, "the blog accepts a comment", func() error { return b.comment(ctx) })
}

// Check fails if an acknowledged comment or upload is lost.
func (b *Blog) Check(ctx context.Context) error {
	for _, texts := range []map[string]string{b.comments, b.uploads} {
		for path, text := range texts {
			if page, err := b.request(ctx, http.MethodGet, path, nil, ""); err != nil || !strings.Contains(page, text) {
				return errors.Join(fmt.Errorf("%s was acknowledged, and is lost", path), err)
			}
		}
	}
	return nil
}

// cut cuts the power of the database's node, right after an upload and a comment.
func (b *Blog) cut(ctx context.Context, c *Cluster) (outage time.Duration, _ error) {
	if _, _, err := c.protected(ctx, "blog_uploads", images.WordPress); err != nil {
		return 0, err
	}
	primary, second, err := c.protected(ctx, "blog_db", images.MariaDB)
	if err != nil {
		return 0, err
	}
	survivor, _ := c.Find(second)
	c.entrance.Store(survivor)
	if err := Await(ctx, "the blog takes an upload and a comment", func() error { return errors.Join(b.upload(ctx), b.comment(ctx)) }); err != nil {
		return 0, err
	}
	start := time.Now()
	if err := errors.Join(c.Kill(ctx, primary), b.AwaitComment(ctx)); err != nil {
		return 0, err
	}
	outage = time.Since(start)
	return outage, c.StartAgain(ctx, primary)
}

// protected waits until a volume has two current copies, and orch has given the second copy's node a program's image.
func (c *Cluster) protected(ctx context.Context, volume string, app images.App) (primary, second string, _ error) {
	primary, second, err := c.Mirrored(ctx, volume)
	if err != nil {
		return "", "", err
	}
	return primary, second, c.awaitImage(ctx, second, app)
}

func (b *Blog) install(ctx context.Context) (err error) {
	const password = "only-for-tests"
	form := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	if _, err := b.request(ctx, http.MethodPost, "/wp-admin/install.php?step=2", form, url.Values{
		"weblog_title": {"Notes"}, "user_name": {"ada"}, "admin_email": {"ada@blog.internal"}, "admin_password": {password}, "admin_password2": {password},
	}.Encode()); err != nil {
		return err
	}
	nonce, err := b.request(ctx, http.MethodPost, "/wp-login.php", form, url.Values{
		"log": {"ada"}, "pwd": {password}, "redirect_to": {blogURL + "/wp-admin/admin-ajax.php?action=rest-nonce"},
	}.Encode())
	if err != nil || strings.Contains(nonce, "<") {
		return errors.Join(err, fmt.Errorf("the login has failed: %.300s", nonce))
	}
	b.nonce = nonce
	return nil
}

// created is the answer of the REST API.
type created struct {
	ID  int
	URL string `json:"source_url"`
}

func (b *Blog) create(ctx context.Context, kind string, header http.Header, body string) (c created, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // a request that has met the power cut gets no answer
	defer cancel()
	answer, err := b.request(ctx, http.MethodPost, rest+kind, header, body)
	if err == nil {
		err = json.Unmarshal([]byte(answer), &c)
	}
	return c, err
}

func (b *Blog) comment(ctx context.Context) error {
	b.attempts++
	text := fmt.Sprintf("comment %d ends", b.attempts)
	c, err := b.create(ctx, "comments", http.Header{"Content-Type": {"application/json"}}, fmt.Sprintf(`{"post": 1, "content": %q}`, text))
	if err == nil {
		b.comments[fmt.Sprint(rest, "comments/", c.ID, "&attempt=", b.attempts)] = text
	}
	return err
}

func (b *Blog) upload(ctx context.Context) error {
	b.attempts++
	text := strings.Repeat(fmt.Sprintf("upload %d\n", b.attempts), 10_000)
	c, err := b.create(ctx, "media", http.Header{"Content-Type": {"text/plain"}, "Content-Disposition": {fmt.Sprintf("attachment; filename=%d.txt", b.attempts)}}, text)
	if err == nil {
		b.uploads[strings.TrimPrefix(c.URL, blogURL)] = text
	}
	return err
}

func (b *Blog) request(ctx context.Context, method, path string, header http.Header, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, blogURL+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	if header != nil {
		req.Header = header.Clone()
	}
	if b.nonce != "" {
		req.Header.Set("X-WP-Nonce", b.nonce)
	}
	res, err := b.client.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %.300s", method, path, res.Status, answer)
	}
	return string(answer), err
}
