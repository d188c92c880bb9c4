package loginapi

import (
	"strings"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/strict"
)

// ScanJSON decodes the body of a login as clients usually encode it. It returns false and leaves req unchanged for all
// others. LoginExplain has this method too, and a body with an Identity is one of the others. Only BearerToken refers to
// text, which it would otherwise keep in memory: nothing keeps parts of a bearer token.
func (req *LoginRequest) ScanJSON(text string) bool {
	var in LoginRequest
	var seen [5]bool // a repeated key is an error
	rest, ok := strict.ScanObject(text, func(name, text string) (rest string, ok bool) {
		if name == "Meta" && in.Meta == nil {
			in.Meta, rest, ok = scanMeta(text)
			return rest, ok
		}
		value, rest, ok := strict.ScanString(text)
		field := 0
		switch name {
		case "AuthMethod":
			in.AuthMethod = strings.Clone(value)
		case "BearerToken":
			field, in.BearerToken = 1, logging.Secret(value)
		case "IdempotencyKey":
			field, in.IdempotencyKey = 2, strings.Clone(value)
		case "Namespace":
			field, in.Namespace = 3, strings.Clone(value)
		case "Partition":
			field, in.Partition = 4, strings.Clone(value)
		default:
			return "", false
		}
		ok = ok && !seen[field]
		seen[field] = true
		return rest, ok
	})
	if !ok || strings.Trim(rest, " \t\r\n") != "" {
		return false
	}
	*req = in
	return true
}

func scanMeta(text string) (map[string]string, string, bool) {
	meta := map[string]string{}
	rest, ok := strict.ScanObject(text, func(key, text string) (rest string, ok bool) {
		if len(meta) == maxMetaPairs {
			return "", false
		}
		for other := range meta {
			if strings.EqualFold(other, key) {
				return "", false
			}
		}
		value, rest, ok := strict.ScanString(text)
		meta[strings.Clone(key)] = strings.Clone(value)
		return rest, ok
	})
	return meta, rest, ok
}
