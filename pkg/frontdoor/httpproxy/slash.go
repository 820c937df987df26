package httpproxy

import "net/http"

// addSlash redirects /tool to /tool/, for a route that strips /tool. The service gets / for both, and relative
// links in its page work only after the slash. Calls of APIs with other methods, and WebSockets, pass.
func addSlash(prefix string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != prefix || r.Method != http.MethodGet && r.Method != http.MethodHead || r.Header.Get("Upgrade") != "" {
			next.ServeHTTP(w, r)
			return
		}
		to := r.URL.EscapedPath() + "/"
		if r.URL.RawQuery != "" {
			to += "?" + r.URL.RawQuery
		}
		http.Redirect(w, r, to, http.StatusTemporaryRedirect) // browsers would remember a permanent one beyond the route's life
	})
}
