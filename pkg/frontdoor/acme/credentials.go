package acme

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/go-acme/lego/v5/challenge"

	"github.com/orch-dev/orch/pkg/api"
)

// CheckCredentials refuses a secret from which no provider can be made for the account. It contacts no server.
// The error says what to write, and has nothing of the secret's content.
func CheckCredentials(account *api.DNSAccount, secret []byte) error {
	_, err := newProvider(account, secret)
	return err
}

func newProvider(account *api.DNSAccount, secret []byte) (challenge.Provider, error) {
	create, known := providers[account.Provider]
	if !known {
		return nil, fmt.Errorf("unknown DNS provider %q: use %s", account.Provider, strings.Join(api.DNSProviders, ", "))
	}
	provider, err := create(secret)
	if err != nil {
		return nil, fmt.Errorf("the credentials of the DNS provider %s in the secret %s: %w", account.Provider, account.Secret, err)
	}
	return provider, nil
}

// maker makes a DNS provider from its credentials: the fields of its configuration, as JSON.
type maker func(credentials []byte) (challenge.Provider, error)

// provider returns a maker. Fields are those that the manual lists. The errors of encoding/json and of create are
// replaced, because they quote the credentials.
func provider[C any, P challenge.Provider](defaults func() *C, create func(*C) (P, error), fields string, check func(*C) error) maker {
	return func(credentials []byte) (challenge.Provider, error) {
		config := defaults()
		err := decode(credentials, config)
		if err == nil {
			err = check(config)
		}
		if err != nil {
			return nil, fmt.Errorf("%w; write a JSON object with %s", err, fields)
		}
		made, err := create(config)
		if err != nil {
			return nil, fmt.Errorf("a further field has a bad value; write a JSON object with only %s", fields)
		}
		return made, nil
	}
}

func decode(credentials []byte, config any) error {
	var object map[string]json.RawMessage
	if json.NewDecoder(bytes.NewReader(credentials)).Decode(&object) != nil {
		return errors.New("the content is no JSON object")
	}
	decoder := json.NewDecoder(bytes.NewReader(credentials))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(config)
	wrong, isType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case err == nil:
		return nil
	case !isType:
		return errors.New("a field is unknown")
	case wrong.Type.Kind() == reflect.String:
		return fmt.Errorf("%s must be a text in double quotes", wrong.Field)
	}
	return fmt.Errorf("%s has a value of the wrong type", wrong.Field)
}

// need refuses an empty field.
func need(field, value string) error {
	if strings.TrimSpace(value) == "" {
		return fmt.Errorf("%s is missing", field)
	}
	return nil
}
