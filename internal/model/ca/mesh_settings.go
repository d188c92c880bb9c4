package ca

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/jsontype"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// maxPEM limits a certificate or key from an operator, in bytes.
const maxPEM = 32 << 10

// ParseSettings parses a provider's configuration from the API or a configuration file: keys in CamelCase or
// snake_case, durations as strings or nanoseconds. Missing keys have default values. Errors have the kind errs.Invalid.
func ParseSettings(provider string, raw map[string]any) (Settings, error) {
	if provider != ConsulProvider && !isExternal(provider) {
		return Settings{}, unknownProvider(provider) // its keys are unknown here
	}
	s := Settings{Config: DefaultConfig()}
	s.Provider, s.PrivateKeyType, s.PrivateKeyBits = provider, "", 0
	seen := map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(raw)) {
		name := SettingName(key)
		if seen[name] {
			return s, invalidConfig("duplicate key %s", key)
		}
		seen[name] = true

		text, _ := raw[key].(string)
		if err := textfile.CheckPEM([]byte(text)); err != nil {
			return s, invalidConfig("%s: %w", key, err)
		}
		if err := s.set(name, key, raw[key]); err != nil {
			return s, err
		}
	}
	if s.IsExternal() && (s.PrivateKey != "" || s.RootCert != "") {
		return s, invalidConfig("PrivateKey and RootCert are settings of the provider consul: remove them to use %s", provider)
	}
	if err := s.completeKeyType(); err != nil {
		return s, err
	}
	return s, s.check()
}

// set sets a single setting; name is in lower case without underscores.
func (s *Settings) set(name, key string, value any) (err error) {
	switch name {
	case "leafcertttl":
		s.LeafCertTTL, err = parseDuration(key, value)
	case "intermediatecertttl":
		s.IntermediateCertTTL, err = parseDuration(key, value)
	case "rootcertttl":
		s.RootCertTTL, err = parseDuration(key, value)
	case "privatekeytype":
		s.PrivateKeyType, err = parseString(key, value)
	case "privatekeybits":
		s.PrivateKeyBits, err = parseInteger(key, value)
	case "csrmaxpersecond":
		s.CSRMaxPerSecond, err = parseNumber(key, value)
	case "csrmaxconcurrent":
		s.CSRMaxConcurrent, err = parseInteger(key, value)
	case "rootcert":
		s.RootCert, err = parseString(key, value)
	case "privatekey":
		var text string
		text, err = parseString(key, value)
		s.PrivateKey = logging.Secret(text)
	case "rotationperiod": // ignored, but in many files: roots are only rotated by operators
	case "clusterid":
		s.ClusterID, err = parseString(key, value)
	case "teststate":
		s.State, err = parseStrings(key, value)
	default:
		if !s.IsExternal() {
			return invalidConfig("unknown key %q", key)
		}
		if s.External == nil {
			s.External = map[string]any{}
		}
		s.External[key] = value
	}
	return err
}

// completeKeyType sets a missing key type and size, from the given key or to the defaults.
func (s *Settings) completeKeyType() error {
	if s.PrivateKey != "" {
		key, err := parseKey(s.PrivateKey)
		if err != nil {
			return invalidConfig("private key: %w", err)
		}
		kind, bits := keyType(key.Public())
		if s.PrivateKeyType != "" && s.PrivateKeyType != kind || s.PrivateKeyBits != 0 && s.PrivateKeyBits != bits {
			return invalidConfig("the private key has type %q and %d bits, which does not match PrivateKeyType and PrivateKeyBits", kind, bits)
		}
		s.PrivateKeyType, s.PrivateKeyBits = kind, bits
		return nil
	}
	if s.PrivateKeyType == "" {
		s.PrivateKeyType = ecType
	}
	if s.PrivateKeyBits == 0 {
		s.PrivateKeyBits = 256
		if s.PrivateKeyType == rsaType {
			s.PrivateKeyBits = 2048
		}
	}
	return nil
}

func parseString(key string, value any) (string, error) {
	text, ok := value.(string)
	if !ok || len(text) > maxPEM {
		return "", invalidConfig("%s must be a string of at most %d bytes", key, maxPEM)
	}
	return text, nil
}

func parseDuration(key string, value any) (time.Duration, error) {
	if text, ok := value.(string); ok {
		d, err := jsontype.ParseDuration(text)
		if err != nil {
			return 0, invalidConfig("%s: %w", key, err)
		}
		return d, nil
	}
	n, err := parseNumber(key, value)
	if err != nil || math.Abs(n) > math.MaxInt64/2 {
		return 0, invalidConfig("%s must be a duration such as 72h", key)
	}
	return jsontype.FromNumber(int64(n)), nil
}

func parseInteger(key string, value any) (int, error) {
	n, err := parseNumber(key, value)
	if err != nil || n != math.Trunc(n) || math.Abs(n) > math.MaxInt32 {
		return 0, invalidConfig("%s must be an integer", key)
	}
	return int(n), nil
}

func parseNumber(key string, value any) (float64, error) {
	switch value := value.(type) {
	case float64:
		return value, nil
	case int:
		return float64(value), nil
	case int64:
		return float64(value), nil
	case json.Number:
		return parseNumber(key, value.String())
	case string:
		if n, err := strconv.ParseFloat(value, 64); err == nil && !math.IsNaN(n) && !math.IsInf(n, 0) {
			return n, nil
		}
	}
	return 0, invalidConfig("%s must be a number", key)
}

// maxState limits the entries of a provider's state.
const maxState = 64

func parseStrings(key string, value any) (map[string]string, error) {
	object, ok := value.(map[string]any)
	if !ok || len(object) > maxState {
		return nil, invalidConfig("%s must be an object with at most %d strings", key, maxState)
	}
	out := make(map[string]string, len(object))
	for name, value := range object {
		text, err := parseString(key, value)
		if err != nil {
			return nil, err
		}
		out[name] = text
	}
	return out, nil
}

// WithoutKey returns a configuration accepted by ParseSettings without the private key.
func WithoutKey(raw map[string]any) map[string]any {
	shown := maps.Clone(raw)
	maps.DeleteFunc(shown, func(key string, _ any) bool { return SettingName(key) == "privatekey" })
	return shown
}

// SettingName returns the normalized name for a key in CamelCase or snake_case.
func SettingName(key string) string { return strings.ToLower(strings.ReplaceAll(key, "_", "")) }

// Show returns the configuration as written by a client, or else in the format of ParseSettings: the three lifetimes,
// and all other values different from the defaults. It never contains the private key.
func (c *Config) Show() map[string]any {
	if c.Written != nil {
		return maps.Clone(c.Written)
	}
	out := map[string]any{
		"LeafCertTTL":         durationText(c.LeafCertTTL),
		"IntermediateCertTTL": durationText(c.IntermediateCertTTL),
		"RootCertTTL":         durationText(c.RootCertTTL),
	}
	normal := DefaultConfig()
	if c.PrivateKeyType != normal.PrivateKeyType || c.PrivateKeyBits != normal.PrivateKeyBits {
		out["PrivateKeyType"], out["PrivateKeyBits"] = c.PrivateKeyType, c.PrivateKeyBits
	}
	if c.CSRMaxPerSecond != normal.CSRMaxPerSecond {
		out["CSRMaxPerSecond"] = c.CSRMaxPerSecond
	}
	if c.CSRMaxConcurrent != normal.CSRMaxConcurrent {
		out["CSRMaxConcurrent"] = c.CSRMaxConcurrent
	}
	if c.RootCert != "" {
		out["RootCert"] = c.RootCert
	}
	return out
}

// durationText formats a duration without zero minutes and seconds at the end: 72h.
func durationText(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}
