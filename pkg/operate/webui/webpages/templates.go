package webpages

import (
	"embed"
	"fmt"
	"html/template"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/orch-dev/orch/pkg/api"
	"github.com/orch-dev/orch/pkg/base/plain"
	"github.com/orch-dev/orch/pkg/base/shell"
	"github.com/orch-dev/orch/pkg/plan/overview"
)

//go:embed views
var viewFiles embed.FS

// templates are parsed at their first use: most runs of orch show no page.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"bytes": overview.Bytes, "counted": overview.Counted, "failed": overview.Failed, "ports": overview.Ports,
		"cores": cores, "percent": percent, "rate": rate, "millis": millis, "share": overview.Percent,
		"authority": overview.AuthorityName, "change": overview.FieldChange, "period": api.FormatPeriod,
		"word": shell.Word[string], "firstLine": overview.FirstLine, "link": link, "phrases": phrases, "stamp": func(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) },
	}).ParseFS(viewFiles, "views/*.html"))
})

// execute renders a template. html/template keeps texts of users and containers from becoming
// markup, and plain.Visible keeps them from reordering the text around them.
func execute(name string, data any) (string, error) {
	var out strings.Builder
	if err := templates().ExecuteTemplate(&out, name, data); err != nil {
		return "", fmt.Errorf("render the view %s: %w", name, err)
	}
	return plain.Visible(out.String()), nil
}

// link returns the address of an object's view; "" if its kind has none.
func link(kind api.Kind, name any) string {
	if kind != api.KindNode && kind != api.KindService && kind != api.KindTask && kind != api.KindVolume {
		return ""
	}
	return "/" + string(kind) + "s/" + url.PathEscape(fmt.Sprint(name))
}

// phrase is a part of a message.
type phrase struct {
	Text    string
	Command bool
}

// command matches a pair of backquotes in one line. The output of a task may have single ones.
var command = regexp.MustCompile("`([^`\n]+)`")

// phrases splits a message whose commands are in backquotes.
func phrases(message string) (list []phrase) {
	from := 0
	for _, at := range command.FindAllStringSubmatchIndex(message, -1) {
		list = append(list, phrase{Text: message[from:at[0]]}, phrase{Text: message[at[2]:at[3]], Command: true})
		from = at[1]
	}
	return append(list, phrase{Text: message[from:]})
}

func cores(n float64) string { return fmt.Sprintf("%.2f", n) }

func percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*share) }

func rate(perSecond float64) string {
	if perSecond < 10 {
		return strings.TrimSuffix(fmt.Sprintf("%.1f", perSecond), ".0")
	}
	return fmt.Sprintf("%.0f", perSecond)
}

// millis formats a short duration; "–" if nothing was measured.
func millis(d time.Duration) string {
	if d == 0 {
		return "–"
	}
	ms := float64(d) / float64(time.Millisecond)
	switch {
	case ms < 1:
		return fmt.Sprintf("%.2f ms", ms)
	case d >= time.Second:
		return rate(d.Seconds()) + " s"
	}
	return rate(ms) + " ms"
}
