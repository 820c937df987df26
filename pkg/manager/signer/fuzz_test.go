package signer

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// FuzzAnswer reads any answers of an external CA: without a panic or a wrong certificate, and with
// short errors that are safe for a terminal.
func FuzzAnswer(f *testing.F) {
	certificate := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte{1, 2, 3}}))
	f.Add([]byte(`{"success":true,"result":{"certificate":` + quoted(certificate) + `},"errors":[],"messages":[]}`))
	f.Add([]byte(`{"success":true,"result":{"certificate":` + quoted(strings.ReplaceAll(certificate, "CERTIFICATE", "PRIVATE KEY")) + `}}`))
	f.Add([]byte(`{"success":false,"result":null,"errors":[{"code":5100,"message":"Invalid policy: no policy for CA operation"}]}`))
	f.Add([]byte(`{"success":false,"errors":[{"code":1,"message":` + quoted(strings.Repeat("é\x1b[2J\n", 100)) + `}]}`))
	f.Add([]byte(`{"success":false}`))
	f.Add([]byte(`{"success":true,"result":null}`))
	f.Add([]byte("<html>" + strings.Repeat("\x00", 1000)))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		der, err := read("200 OK", data)
		if err == nil {
			var a answer
			if json.Unmarshal(data, &a) != nil || !a.Success {
				t.Fatalf("%q was accepted", data)
			}
			if again, _ := pem.Decode([]byte(a.Result.Certificate)); again == nil || !bytes.Equal(again.Bytes, der) {
				t.Fatalf("%q gave the certificate %x", data, der)
			}
			return
		}
		text := err.Error()
		if len(text) > 4*maxQuote+100 || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
			t.Errorf("%q:\n%q", data, text)
		}
		if strings.HasSuffix(text, ": ") {
			t.Errorf("%q: no reason in %q", data, text)
		}
	})
}

func quoted(text string) string {
	data, _ := json.Marshal(text)
	return string(data)
}
