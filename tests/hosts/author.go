package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/base/wait"
)

// author writes to the README's blog at the floating address, and remembers what the blog has acknowledged.
type author struct {
	client *http.Client
	nonce  string

	mu       sync.Mutex
	comments map[string]time.Time // by their texts
	uploads  map[string]string    // contents by their paths
}

const (
	blogURL         = "https://blog.internal"
	floatingAddress = "10.77.0.50"
	commentEvery    = time.Second
	// commentsPerUpload says how often the author also uploads a file.
	commentsPerUpload = 5
)

// newAuthor installs WordPress, and logs in.
func (s *site) newAuthor(ctx context.Context) (*author, error) {
	jar, err := cookiejar.New(nil)
	if err != nil {
		return nil, err
	}
	a := &author{comments: map[string]time.Time{}, uploads: map[string]string{}, client: &http.Client{Jar: jar, Timeout: s.patience, Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // the README's part checks certificates
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return inNamespace(s.netns, func() (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", floatingAddress+":443") })
		},
	}}}
	const account = "weblog_title=Notes&user_name=ada&admin_email=ada@blog.internal&admin_password=only-for-tests&admin_password2=only-for-tests"
	if _, err := a.send(ctx, "/wp-admin/install.php?step=2", account, nil); err != nil {
		return nil, err
	}
	login := url.Values{"log": {"ada"}, "pwd": {"only-for-tests"}, "redirect_to": {blogURL + "/wp-admin/admin-ajax.php?action=rest-nonce"}}
	a.nonce, err = a.send(ctx, "/wp-login.php", login.Encode(), nil)
	return a, err
}

// send posts a form, or gets a page if the body is empty.
func (a *author) send(ctx context.Context, target, body string, header http.Header) (string, error) {
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	request, err := http.NewRequestWithContext(ctx, method, blogURL+target, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("X-WP-Nonce", a.nonce)
	maps.Copy(request.Header, header)
	response, err := a.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return "", fmt.Errorf("%s: %s: %.200s", target, response.Status, text)
	}
	return string(text), err
}

// write comments and uploads until ctx ends. A request does not wait for the one before.
func (a *author) write(ctx context.Context) {
	var requests sync.WaitGroup
	defer requests.Wait()
	for i := 0; wait.Sleep(ctx, commentEvery); i++ {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()
			a.comment(ctx, fmt.Sprintf("comment%dend", i))
			if i%commentsPerUpload == 0 {
				a.upload(ctx, fmt.Sprint("upload", i))
			}
		})
	}
}

// writeSlowly is write with one request at a time. On an emulated machine, the requests of write would pile up.
func (a *author) writeSlowly(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		if i%commentsPerUpload == 0 {
			a.upload(ctx, fmt.Sprint("upload", i))
		}
		a.comment(ctx, fmt.Sprintf("comment%dend", i))
		wait.Sleep(ctx, 10*time.Second)
	}
}

func (a *author) comment(ctx context.Context, text string) {
	if answer, err := a.send(ctx, "/?rest_route=/wp/v2/comments&_fields=content", "post=1&content="+text, nil); err == nil && strings.Contains(answer, text) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.comments[text] = time.Now()
	}
}

func (a *author) upload(ctx context.Context, name string) {
	content := strings.Repeat(name+"\n", 1000)
	header := http.Header{"Content-Type": {"text/plain"}, "Content-Disposition": {"attachment; filename=" + name + ".txt"}}
	var stored struct {
		URL string `json:"source_url"`
	}
	if answer, err := a.send(ctx, "/?rest_route=/wp/v2/media", content, header); err == nil && json.Unmarshal([]byte(answer), &stored) == nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.uploads[strings.TrimPrefix(stored.URL, blogURL)] = content
	}
}

// acknowledged returns when the blog has accepted comments since a time, in order.
func (a *author) acknowledged(since time.Time) []time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.DeleteFunc(slices.SortedFunc(maps.Values(a.comments), time.Time.Compare), since.After)
}

// outage adds up the time without accepted comments. A pause counts from the first missing comment, if two are missing.
func (a *author) outage(since time.Time) (sum time.Duration) {
	for _, at := range append(a.acknowledged(since), time.Now()) {
		if pause := at.Sub(since); pause > 2*commentEvery {
			sum += pause - commentEvery
		}
		since = at
	}
	return sum.Round(100 * time.Millisecond)
}

// verify checks that the blog has all acknowledged comments and uploads.
func (a *author) verify(ctx context.Context) error {
	a.mu.Lock()
	comments, uploads := maps.Clone(a.comments), maps.Clone(a.uploads)
	a.mu.Unlock()
	say("the blog has acknowledged %d comments and %d uploads", len(comments), len(uploads))
	if len(comments) == 0 || len(uploads) == 0 {
		return errors.New("there is nothing to compare")
	}
	for page := 1; len(comments) > 0; page++ {
		list, err := a.send(ctx, fmt.Sprint("/?rest_route=/wp/v2/comments&_fields=content&orderby=id&order=asc&per_page=100&page=", page), "", nil)
		if err != nil {
			return err
		}
		if !strings.Contains(list, "rendered") {
			return fmt.Errorf("comments are lost: %v", comments)
		}
		maps.DeleteFunc(comments, func(text string, _ time.Time) bool { return strings.Contains(list, text) })
	}
	for target, want := range uploads {
		if got, err := a.send(ctx, target, "", nil); got != want {
			return errors.Join(fmt.Errorf("the upload %s has %d of its %d bytes", target, len(got), len(want)), err)
		}
	}
	return nil
}
