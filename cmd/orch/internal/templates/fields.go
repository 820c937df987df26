package templates

import (
	"encoding"
	"encoding/json"
	"reflect"
	"strings"

	"github.com/orch-dev/orch/pkg/dockerapi/dockerview"
)

// Fields holds the fields of a struct by their JSON names, including empty fields that JSON
// omits. The key "" holds the struct itself.
type Fields map[string]any

func (f Fields) MarshalJSON() ([]byte, error) { return json.Marshal(f[""]) }

// Label returns a label's value, for templates with {{.Label "name"}}.
func (f Fields) Label(name string) string {
	labels, _ := f["labels"].(map[string]string)
	stack, _ := f["stack"].(string)
	return dockerview.Labels(stack, labels)[name]
}

// ByName returns v with every struct replaced by its fields.
func ByName(v reflect.Value) any {
	switch v.Kind() {
	case reflect.Invalid:
		return nil
	case reflect.Pointer, reflect.Interface:
		return ByName(v.Elem())
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return v.Interface()
		}
		list := make([]any, v.Len())
		for i := range list {
			list[i] = ByName(v.Index(i))
		}
		return list
	case reflect.Struct:
		if r, ok := v.Interface().(Record); ok {
			return r.Fields()
		}
		if value, ok := v.Interface().(encoding.TextMarshaler); ok { // a time, an address
			return asText(value, v.IsZero())
		}
		object := Fields{"": v.Interface()}
		for _, f := range reflect.VisibleFields(v.Type()) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if f.IsExported() && name != "" && name != "-" {
				object[name] = ByName(v.FieldByIndex(f.Index))
			}
		}
		return object
	}
	return v.Interface()
}

// asText returns a value's JSON text, "" if it is not set.
func asText(value encoding.TextMarshaler, unset bool) string {
	text, err := value.MarshalText()
	if unset || err != nil {
		return ""
	}
	return string(text)
}
