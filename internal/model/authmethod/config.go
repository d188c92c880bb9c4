package authmethod

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sort"
	"strings"

	"github.com/go-viper/mapstructure/v2"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// DecodeConfig decodes a method's Config into the struct that into points to. Keys match field names in any case,
// strings are converted to numbers, and a single value to a list. It returns errs.Invalid for unknown keys, and for
// keys that differ only in case.
func DecodeConfig(config map[string]any, into any) error {
	if err := checkRepeats(config); err != nil {
		return err
	}
	dec, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{
		Result:           into,
		RootName:         "Config", // errors would name the Go type
		DecodeHook:       plainSecret,
		WeaklyTypedInput: true,
		ErrorUnused:      true,
	})
	if err != nil {
		return err
	}
	if err := dec.Decode(config); err != nil {
		return errs.Errorf(errs.Invalid, "error decoding config: %w", err)
	}
	return nil
}

// plainSecret rejects secrets other than strings, which the decoder would convert.
func plainSecret(from, to reflect.Type, value any) (any, error) {
	if to == reflect.TypeFor[logging.Secret]() && from.Kind() != reflect.String {
		return nil, errors.New("a secret must be a string")
	}
	return value, nil
}

// checkPEM returns an error if a string in value has a PEM block that would be skipped. Stored methods are not checked: their other
// blocks keep working.
func checkPEM(path string, value any) error {
	switch value := value.(type) {
	case string:
		if err := textfile.CheckPEM([]byte(value)); err != nil {
			return fmt.Errorf("%.200s: %w", path, err)
		}
	case []any:
		for i, element := range value {
			if err := checkPEM(fmt.Sprintf("%s[%d]", path, i), element); err != nil {
				return err
			}
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			if err := checkPEM(fmt.Sprintf("%s.%.64s", path, key), value[key]); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkRepeats(config map[string]any) error {
	keys := make([]string, 0, len(config))
	for k := range config {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	seen := make(map[string]string, len(keys))
	for _, k := range keys {
		folded := strings.ToLower(strings.ToUpper(k)) // equal for all keys equal under strings.EqualFold
		if other, ok := seen[folded]; ok {
			return errs.Errorf(errs.Invalid, "error decoding config: %q and %q are the same key, because keys are case-insensitive", other, k)
		}
		seen[folded] = k
	}
	return nil
}
