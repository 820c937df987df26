// Package dialect has the conventions of Docker's HTTP API: versions in paths, filters, bodies and errors.
package dialect

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/orch-dev/orch/pkg/api"
)

// MaxBody is the size limit of a request's JSON in bytes. The largest config needs a third of it.
const MaxBody = 4 << 20

// Handler answers a request, or returns an error for WriteError.
type Handler func(http.ResponseWriter, *http.Request) error

func (h Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := h(w, r); err != nil {
		WriteError(w, err)
	}
}

// statusError is an error whose status does not follow from an api.Code.
type statusError struct {
	status int
	error
}

// Errorf returns an error that is answered with this HTTP status.
func Errorf(status int, format string, args ...any) error {
	return statusError{status, fmt.Errorf(format, args...)}
}

var statuses = map[api.Code]int{
	api.CodeInvalid: http.StatusBadRequest, api.CodeNotFound: http.StatusNotFound, api.CodeConflict: http.StatusConflict,
	api.CodeDataLoss: http.StatusConflict, api.CodeDenied: http.StatusForbidden, api.CodeUnavailable: http.StatusServiceUnavailable,
}

// WriteError answers with an error in Docker's form.
func WriteError(w http.ResponseWriter, err error) {
	status, known := statuses[api.CodeOf(err)]
	if own, ok := errors.AsType[statusError](err); ok {
		status = own.status
	} else if !known {
		status = http.StatusInternalServerError
	}
	_ = Reply(w, status, map[string]string{"message": err.Error()})
}

// Reply answers with JSON. It returns an error only if nothing was sent.
func Reply[T any](w http.ResponseWriter, status int, value T) error {
	body, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode the answer: %w", err)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(body, '\n')) // the client has gone
	return nil
}

// Decode reads the JSON body of a request into value, and returns its text.
func Decode[T any](w http.ResponseWriter, r *http.Request, value *T) (json.RawMessage, error) {
	header := r.Header.Get("Content-Type")
	if kind, _, _ := mime.ParseMediaType(header); kind != "application/json" && r.ContentLength != 0 {
		return nil, api.Errorf(api.CodeInvalid, "unsupported Content-Type header (%s): must be 'application/json'", header)
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, MaxBody))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return nil, Errorf(http.StatusRequestEntityTooLarge, "the request's body is larger than %d bytes", MaxBody)
	} else if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "read the request's body: %v", err)
	}
	if err := json.Unmarshal(body, value); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "invalid JSON: %v", err)
	}
	return body, nil
}

// Flag reports whether a parameter of the query is true.
func Flag(r *http.Request, name string) bool {
	return !slices.Contains([]string{"", "0", "no", "false", "none"}, strings.ToLower(strings.TrimSpace(r.URL.Query().Get(name))))
}
