package passwords

import (
	"reflect"
	"strings"
	"sync"

	"github.com/orch-dev/orch/pkg/api"
)

// HideIn hides the passwords in a response, which is a pointer to a type of pkg/api. It finds specs, labels and
// messages by reflection, so that a new procedure cannot forget them. It changes only the value that res points to:
// lists, maps and pointers below it may be shared with the state, and are replaced by copies.
func HideIn(res any, snap *api.Snapshot) {
	w := &walk{snap: snap, stacks: make(map[string]*Known)}
	w.byStack = sync.OnceValue(w.servicesByStack)
	w.quoted = sync.OnceValue(w.allPasswords)
	response := reflect.ValueOf(res).Elem()
	if hidden, isChanged := w.value(response, ""); isChanged {
		response.Set(hidden)
	}
}

// walk is the pass over one response. It looks at the state only when the response needs that.
type walk struct {
	snap    *api.Snapshot
	stacks  map[string]*Known
	byStack func() map[string][]*api.Service
	quoted  func() *strings.Replacer
}

func (w *walk) servicesByStack() map[string][]*api.Service {
	services := make(map[string][]*api.Service)
	for _, svc := range w.snap.Services {
		stack := svc.Spec.Task.CountsFor(svc.Stack)
		services[stack] = append(services[stack], svc)
	}
	return services
}

func (w *walk) known(stack string) *Known {
	if w.stacks[stack] == nil {
		k := New()
		k.addMarks(w.snap, stack)
		for _, svc := range w.byStack()[stack] {
			k.addService(w.snap, svc)
		}
		w.stacks[stack] = k
	}
	return w.stacks[stack]
}

// allPasswords covers the whole cluster, because most messages do not name their stack.
func (w *walk) allPasswords() *strings.Replacer {
	all := New()
	for stack := range w.byStack() {
		k := w.known(stack)
		for value := range k.values {
			all.values[value] = true
		}
		for name := range k.names {
			all.names[name] = true
		}
	}
	return all.inMessages()
}

// value returns a value without passwords, and whether that differs. stack is that of the enclosing object.
func (w *walk) value(v reflect.Value, stack string) (_ reflect.Value, isChanged bool) {
	switch v.Kind() {
	case reflect.String:
		return w.text(v)
	case reflect.Pointer:
		return w.pointer(v, stack)
	case reflect.Slice:
		return w.list(v, stack)
	case reflect.Map:
		return w.entries(v, stack)
	case reflect.Struct:
		return w.object(v, stack)
	}
	return v, false
}

// text treats a text with a space as a message. Names and IDs have none.
func (w *walk) text(v reflect.Value) (reflect.Value, bool) {
	text := v.String()
	if !strings.Contains(text, " ") {
		return v, false
	}
	hidden := hideLines(text, w.quoted())
	return reflect.ValueOf(hidden).Convert(v.Type()), hidden != text
}

func (w *walk) pointer(v reflect.Value, stack string) (reflect.Value, bool) {
	hidden, isChanged := w.value(v.Elem(), stack)
	if !isChanged {
		return v, false
	}
	return copyOf(hidden).Addr(), true
}

func (w *walk) list(v reflect.Value, stack string) (_ reflect.Value, isCopy bool) {
	if v.Type().Elem().Kind() == reflect.Uint8 {
		return v, false
	}
	for i := range v.Len() {
		hidden, isChanged := w.value(v.Index(i), stack)
		if !isChanged {
			continue
		}
		if !isCopy {
			v = reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v)
			isCopy = true
		}
		v.Index(i).Set(hidden)
	}
	return v, isCopy
}

func (w *walk) entries(v reflect.Value, stack string) (_ reflect.Value, anyChanged bool) {
	own := reflect.MakeMapWithSize(v.Type(), v.Len())
	for key, entry := range v.Seq2() {
		hidden, isChanged := w.value(entry, stack)
		own.SetMapIndex(key, hidden)
		anyChanged = anyChanged || isChanged
	}
	if !anyChanged {
		return v, false
	}
	return own, true
}

func (w *walk) object(v reflect.Value, stack string) (_ reflect.Value, isCopy bool) {
	if hidden, hasSettings := w.settings(v, stack); hasSettings {
		return reflect.ValueOf(hidden), true
	}
	shape := shapeOf(v.Type())
	if shape.stack >= 0 {
		stack = v.Field(shape.stack).String()
	}
	for _, field := range shape.fields {
		hidden, isChanged := w.field(v.Field(field.index), field.isLabels, stack)
		if !isChanged {
			continue
		}
		if !isCopy {
			v = copyOf(v)
			isCopy = true
		}
		v.Field(field.index).Set(hidden)
	}
	return v, isCopy
}

func (w *walk) field(v reflect.Value, isLabels bool, stack string) (reflect.Value, bool) {
	if isLabels && v.Len() > 0 {
		return reflect.ValueOf(w.known(stack).Labels(v.Interface().(map[string]string))), true
	}
	return w.value(v, stack)
}

// settings returns a value without passwords, if its type is one that has settings.
func (w *walk) settings(v reflect.Value, stack string) (hidden any, hasSettings bool) {
	switch v.Type() {
	case reflect.TypeFor[api.ServiceSpec]():
		spec := v.Interface().(api.ServiceSpec)
		return filter(w.known(spec.Task.CountsFor(stack)).Hides).service(spec), true
	case reflect.TypeFor[api.TaskSpec]():
		return w.task(v.Interface().(api.TaskSpec), stack), true
	case reflect.TypeFor[api.FileEntry]():
		return w.file(v.Interface().(api.FileEntry)), true
	case reflect.TypeFor[api.BackupPolicy](): // of a volume, which has no stack to tell its passwords
		policy := v.Interface().(api.BackupPolicy)
		filter(func(Setting) bool { return true }).policy(0, &policy)
		return policy, true
	case reflect.TypeFor[api.RegistryAuth]():
		return api.RegistryAuth{}, true
	}
	return nil, false
}

// task adds the task's own passwords first, because the task may be older than all specs of its service.
func (w *walk) task(spec api.TaskSpec, stack string) api.TaskSpec {
	k := w.known(spec.CountsFor(stack))
	k.Add(&api.ServiceSpec{Task: spec}, w.snap.Files)
	return filter(k.Hides).task(spec)
}

// file hides a config with a password. Its digest goes too, because it would confirm a guess.
func (w *walk) file(entry api.FileEntry) api.FileEntry {
	k := w.known(entry.Stack)
	entry.Labels = k.Labels(entry.Labels)
	if file := w.snap.Files[entry.ID]; file != nil && !k.Hides(FileSetting(file.Class, file.Data)) {
		return entry
	}
	entry.Digest = ""
	if entry.Data != nil {
		entry.Data = []byte(api.Hidden)
	}
	return entry
}

// copyOf returns a shallow copy that can be changed.
func copyOf(v reflect.Value) reflect.Value {
	own := reflect.New(v.Type()).Elem()
	own.Set(v)
	return own
}

// shape is what a walk needs to know of a struct.
type shape struct {
	stack  int // the index of the field Stack; -1: none
	fields []shapeField
}

type shapeField struct {
	index    int
	isLabels bool
}

// shapes has each struct's shape, by its type. A list of tasks has the same types thousands of times.
var shapes sync.Map

func shapeOf(t reflect.Type) *shape {
	if known, isKnown := shapes.Load(t); isKnown {
		return known.(*shape)
	}
	s := &shape{stack: -1}
	for i := range t.NumField() {
		field := t.Field(i)
		if !field.IsExported() {
			continue
		}
		if field.Name == "Stack" && field.Type.Kind() == reflect.String {
			s.stack = i
		}
		isLabels := strings.HasSuffix(field.Name, "Labels") && field.Type == reflect.TypeFor[map[string]string]()
		s.fields = append(s.fields, shapeField{i, isLabels})
	}
	shapes.Store(t, s)
	return s
}
