package compose_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
)

const cleanEnvFile = "# Grüße\nA=één\nKEY=\"first\nsecond\"\nB=two # a comment\nFROM_SHELL\n"

func inUTF16(text string, order binary.AppendByteOrder) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// readEnvFile returns the variables of a service with this env_file, and all messages.
func readEnvFile(t *testing.T, content, format string) (env []string, said string) {
	t.Helper()
	file := "-- compose.yaml --\nservices: {web: {image: i, env_file: [{path: web.env" + format + "}]}}\n-- web.env --\n"
	project, err := tree(t, "s", file+content, map[string]string{"FROM_SHELL": "here"})
	if err != nil {
		return nil, err.Error()
	}
	return project.Services[0].Task.Env, messages(project.Warnings)
}

func TestEnvFileAsSaved(t *testing.T) {
	want := []string{"A=één", "B=two", "FROM_SHELL=here", "KEY=first\nsecond"}
	crlf := strings.ReplaceAll(cleanEnvFile, "\n", "\r\n")
	for name, content := range map[string]string{
		"clean":               cleanEnvFile,
		"CRLF":                crlf,
		"a byte order mark":   "\ufeff" + crlf,
		"two files in one":    strings.Replace("\ufeff"+cleanEnvFile, "B=", "\ufeffB=", 1),
		"UTF-16":              inUTF16("\ufeff"+crlf, binary.LittleEndian),
		"UTF-16, big-endian":  inUTF16("\ufeff"+crlf, binary.BigEndian),
		"no last line end":    strings.TrimSuffix(cleanEnvFile, "\n"),
		"comments in Latin-1": strings.NewReplacer("üß", "\xfc\xdf", "a comment", "caf\xe9").Replace(cleanEnvFile),
	} {
		got, said := readEnvFile(t, content, "")
		if diff := cmp.Diff(want, got); diff != "" || said != "" {
			t.Errorf("%s: %s (-want +got):\n%s", name, said, diff)
		}
	}
}

func TestMisreadEnvFileNamesTheCause(t *testing.T) {
	for _, tt := range []struct {
		content, format, want string
		isRefused             bool
	}{
		{"A=hunter2\rB=2\r", "", "line 1: it ends with CR alone", true},
		{"A=hunter2\rB=2\r", ", format: raw", "line 1: it ends with CR alone", true},
		{"# a comment\rA=hunter2\r", "", "line 1: it ends with CR alone", true},
		{"A=\"hunter2\"\rB=2\r", "", "line 1: it ends with CR alone", true},
		{inUTF16("A=hunter2\n", binary.LittleEndian), "", "line 1: it has NUL bytes, as UTF-16", true},
		{"\xff\xfe\x00\x00A\x00\x00\x00=\x00\x00\x00", "", "line 1: it has NUL bytes", true},
		{"A=1\nB=hunter2\xe4\n", "", "line 2: it is not UTF-8", true},
		{"\ufeffA=1\nB='hunter2\xe4'\n", "", "line 2: it is not UTF-8", true},
		{"A\u200b=hunter2\n", "", "line 1: it has an invisible character", true},
		{"A=“hunter2”\n", "", "line 1: this may not be the value that was meant; it has a typographic quote", false},
		{"A=hunter2\u200b\n", "", "it has an invisible character", false},
		{"A=\"hunter\"2\n", "", "line 1: the text after the closing quote", false},
		{"A=hunter2\t# a comment\n", "", "line 1: the # and the text after it", false},
		{"A= # a comment\n", "", "line 1: the # and the text after it", false},
		{"A=#fff\nB=a#b # c\nC=\"x\ry\" # c\nD='a' E='b'\n# F= # c\n", "", "", false},
	} {
		env, said := readEnvFile(t, tt.content, tt.format)
		isRight := strings.Contains(said, tt.want) && (tt.want != "" || said == "") && (env == nil) == tt.isRefused
		if !isRight || strings.Contains(said, "hunter") {
			t.Errorf("%q: got %s, %q; want %q", tt.content, fmt.Sprint(env), said, tt.want)
		}
	}
}
