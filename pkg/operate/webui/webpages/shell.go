package webpages

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"io"
	"net/http"
	"strings"
	"sync"
)

var (
	//go:embed browser/shell.html
	shellHTML string
	//go:embed browser/page.css
	shellStyle string
	//go:embed browser/page.js
	shellScript string
)

// shellDocument returns the HTML document that is served at every address, and its Content-Security-Policy.
// The policy allows only the document's own style and script.
var shellDocument = sync.OnceValues(func() (document, policy string) {
	digest := func(text string) string {
		sum := sha256.Sum256([]byte(text))
		return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
	}
	document = strings.NewReplacer("/*style*/", shellStyle, "/*script*/", shellScript).Replace(shellHTML)
	return document, "default-src 'none'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; " +
		"frame-ancestors 'none'; style-src " + digest(shellStyle) + "; script-src " + digest(shellScript)
})

// serveShell needs no session: the document says nothing about the cluster.
func serveShell(w http.ResponseWriter, _ *http.Request) {
	document, policy := shellDocument()
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", policy)
	_, _ = io.WriteString(w, document) // the browser has left
}
