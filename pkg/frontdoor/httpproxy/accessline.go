package httpproxy

import (
	"encoding/json"
	"strconv"
	"time"

	"github.com/orch-dev/orch/pkg/api"
)

// appendLine appends what json.Marshal returns for a request, and a newline. Reflection would take a
// twentieth of a small request's CPU time.
func appendLine(b []byte, r *api.DoorRequest) []byte {
	b = append(r.Time.AppendFormat(append(b, `{"time":"`...), time.RFC3339Nano), '"')
	b = appendOptional(b, `,"service":`, r.Service)
	b = appendOptional(b, `,"task":`, string(r.Task))
	b = appendText(b, `,"client":`, r.Client)
	b = appendText(b, `,"host":`, r.Host)
	b = appendText(b, `,"method":`, r.Method)
	b = appendText(b, `,"path":`, r.Path)
	b = appendText(b, `,"protocol":`, r.Protocol)
	b = strconv.AppendInt(append(b, `,"status":`...), int64(r.Status), 10)
	b = strconv.AppendInt(append(b, `,"bytes":`...), r.Bytes, 10)
	b = strconv.AppendFloat(append(b, `,"duration":`...), r.Duration, 'f', -1, 64)
	b = appendOptional(b, `,"userAgent":`, r.UserAgent)
	b = appendOptional(b, `,"referer":`, r.Referer)
	b = appendOptional(b, `,"error":`, r.Error)
	return append(b, "}\n"...)
}

func appendOptional(b []byte, key, text string) []byte {
	if text == "" {
		return b
	}
	return appendText(b, key, text)
}

// appendText leaves all escaping to encoding/json.
func appendText(b []byte, key, text string) []byte {
	b = append(b, key...)
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			quoted, _ := json.Marshal(text) // a string: cannot fail
			return append(b, quoted...)
		}
	}
	return append(append(append(b, '"'), text...), '"')
}
