package caprovider

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/ca"
)

type object = map[string]any

func invalid(format string, args ...any) error { return errs.Errorf(errs.Invalid, format, args...) }

// decode stores settings in fields, which has pointers by key. Errors have prefix before a key, and never a value.
func decode(prefix string, settings, fields object) error {
	names, seen := slices.Sorted(maps.Keys(fields)), map[int]bool{}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		i := slices.IndexFunc(names, func(name string) bool { return ca.SettingName(name) == ca.SettingName(key) })
		switch {
		case i < 0:
			return invalid("unknown key %q; supported there: %s", prefix+key, strings.Join(names, ", "))
		case seen[i]:
			return invalid("duplicate key %s", prefix+key)
		}
		seen[i] = true
		if want, ok := store(settings[key], fields[names[i]]); !ok && settings[key] != nil {
			return invalid("%s must be %s", prefix+key, want)
		}
	}
	return nil
}

func store(value, field any) (want string, ok bool) {
	text, ok := value.(string)
	switch field := field.(type) {
	case *string:
		*field = strings.TrimSpace(text)
	case *logging.Secret:
		*field = logging.Secret(strings.TrimSpace(text))
	case *bool:
		var err error
		*field, err = strconv.ParseBool(fmt.Sprint(value))
		return "true or false", err == nil
	case *object:
		*field, ok = block(value)
		return "an object", ok
	}
	return "a string", ok
}

// block returns an object, which HCL and Terraform may have put into a list.
func block(value any) (object, bool) {
	if list, ok := value.([]any); ok && len(list) == 1 {
		value = list[0]
	} else if list, ok := value.([]object); ok && len(list) == 1 {
		value = list[0]
	}
	members, ok := value.(object)
	return members, ok
}

// withoutSecrets returns a copy of valid settings. A role ID alone can be enough for a login.
func withoutSecrets(settings object) object {
	public := object{}
	for key, value := range settings {
		if nested, ok := block(value); ok {
			public[key] = withoutSecrets(nested)
		} else if !slices.Contains([]string{"token", "roleid", "secretid"}, ca.SettingName(key)) {
			public[key] = value
		}
	}
	return public
}
