package httpproxy

import (
	"fmt"
	"html"
	"net/http"
	"strings"
)

const page = `<!doctype html>
<meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>%[1]s</title>
<style>body{font:1.1em/1.5 system-ui;max-width:32em;margin:20vh auto;padding:0 1em;color-scheme:light dark}</style>
<h1>%[1]s</h1><p>%[2]s</p>
`

// answer sends the front door's own message, as a page to browsers.
func answer(w http.ResponseWriter, r *http.Request, status int, message string) {
	header := w.Header()
	header.Set("Cache-Control", "no-store")
	header.Set("X-Content-Type-Options", "nosniff")
	if !strings.Contains(r.Header.Get("Accept"), "text/html") {
		header.Set("Content-Type", "text/plain; charset=utf-8")
		w.WriteHeader(status)
		fmt.Fprintln(w, message)
		return
	}
	header.Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	fmt.Fprintf(w, page, http.StatusText(status), html.EscapeString(message))
}
