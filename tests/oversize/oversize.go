// Package oversize tests that each field of a message has a limit, also a field that is added later.
package oversize

import (
	"fmt"
	"iter"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// size is the length of an oversized text, list or map. It is above every limit of a node's messages.
const size = 10_000

// fixed has the types whose size is the same for all values. Their fields are not exported.
var fixed = map[reflect.Type]bool{reflect.TypeFor[time.Time](): true, reflect.TypeFor[netip.Prefix](): true}

// Each yields one message for each text, list, map and map's key in T, with the path of that oversized part. In the rest
// of the message, each text is "x", each list and map has one element, and numbers and addresses are zero.
func Each[T any]() iter.Seq2[string, *T] {
	return func(yield func(string, *T) bool) {
		parts := &filler{}
		parts.fill(reflect.ValueOf(new(T)).Elem(), "")
		for _, path := range parts.paths {
			message := new(T)
			(&filler{oversized: path}).fill(reflect.ValueOf(message).Elem(), "")
			if !yield(path, message) {
				return
			}
		}
	}
}

type filler struct {
	oversized string
	paths     []string // of all parts that can be oversized
}

// length notes a part, and returns how long it must be.
func (f *filler) length(path string) int {
	f.paths = append(f.paths, path)
	if path == f.oversized {
		return size
	}
	return 1
}

func (f *filler) fill(v reflect.Value, path string) {
	if fixed[v.Type()] {
		return
	}
	if v.Type() == reflect.TypeFor[netip.Addr]() {
		if f.length(path) == size {
			v.Set(reflect.ValueOf(netip.IPv6Loopback().WithZone(strings.Repeat("x", size))))
		}
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(strings.Repeat("x", f.length(path)))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem(), path)
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() {
				f.fill(v.Field(i), strings.TrimPrefix(path+"."+field.Name, "."))
			}
		}
	case reflect.Slice:
		element := f.made(v.Type().Elem(), path+"[]")
		for range f.length(path) {
			v.Set(reflect.Append(v, element))
		}
	case reflect.Map:
		f.fillMap(v, path)
	case reflect.Interface, reflect.Array:
		panic(fmt.Sprintf("oversize: %s has the kind %s, which this package cannot fill yet", path, v.Kind()))
	default:
	}
}

// fillMap fills a map whose keys are texts.
func (f *filler) fillMap(v reflect.Value, path string) {
	element := f.made(v.Type().Elem(), path+"[]")
	v.Set(reflect.MakeMap(v.Type()))
	v.SetMapIndex(f.made(v.Type().Key(), path+"[key]"), element)
	for i := range f.length(path) - 1 {
		v.SetMapIndex(reflect.ValueOf(strconv.Itoa(i)).Convert(v.Type().Key()), element)
	}
}

func (f *filler) made(of reflect.Type, path string) reflect.Value {
	v := reflect.New(of).Elem()
	f.fill(v, path)
	return v
}

// Find returns the path of an oversized part of a value, or "" if it has none.
func Find[T any](value T) string { return find(reflect.ValueOf(value), reflect.TypeFor[T]().String()) }

func find(v reflect.Value, path string) string {
	if addr, is := reflect.TypeAssert[netip.Addr](v); is {
		return find(reflect.ValueOf(addr.Zone()), path)
	}
	hasLength := v.Kind() == reflect.String || v.Kind() == reflect.Slice || v.Kind() == reflect.Map
	if hasLength && v.Len() >= size {
		return path
	}
	for name, part := range partsOf(v) {
		if found := find(part, path+name); found != "" {
			return found
		}
	}
	return ""
}

// partsOf yields the values inside v, each with its step in a path.
func partsOf(v reflect.Value) iter.Seq2[string, reflect.Value] {
	return func(yield func(string, reflect.Value) bool) {
		switch v.Kind() {
		case reflect.Pointer:
			if !v.IsNil() {
				yield("", v.Elem())
			}
		case reflect.Struct:
			for i := range v.NumField() {
				if field := v.Type().Field(i); field.IsExported() && !yield("."+field.Name, v.Field(i)) {
					return
				}
			}
		case reflect.Slice, reflect.Map:
			for key, element := range v.Seq2() {
				if !yield("[key]", key) || !yield("[]", element) {
					return
				}
			}
		default:
		}
	}
}
