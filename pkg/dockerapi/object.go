package dockerapi

import "encoding/json"

// object is a JSON object of the engine. Fields that are not set stay as they are, so that newer engines lose none.
type object map[string]json.RawMessage

// field returns the value at a path of keys. It is the zero value if the field is missing or has another type.
func field[T any](o object, path ...string) (value T) {
	if len(path) > 1 {
		return field[T](field[object](o, path[0]), path[1:]...)
	}
	_ = json.Unmarshal(o[path[0]], &value)
	return value
}

// setField sets the value at a path of keys, and creates the objects on the way.
func setField[T any](o object, value T, path ...string) {
	if len(path) == 1 {
		o[path[0]] = encode(value)
		return
	}
	inner := field[object](o, path[0])
	if inner == nil {
		inner = object{}
	}
	setField(inner, value, path[1:]...)
	o[path[0]] = encode(inner)
}

// encode is for types that always have a JSON form.
func encode[T any](value T) json.RawMessage {
	text, _ := json.Marshal(value)
	return text
}
